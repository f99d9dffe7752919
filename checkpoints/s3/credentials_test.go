package s3

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/s3/minio"
	"github.com/ringleader-dev/ringleader/checkpoints/s3/miniotest"
	"github.com/ringleader-dev/ringleader/checkpoints/storetest"
)

const roleARN = "role_arn = arn:aws:iam::123456789012:role/train\n"

// awsFiles are AWS's shared files and the variables that name them.
type awsFiles struct {
	t   *testing.T
	env map[string]string
}

// newAWSFiles also clears the variables of AWS in this process, which AWS's package reads.
func newAWSFiles(t *testing.T, endpoint string) awsFiles {
	for _, entry := range os.Environ() {
		if name, _, _ := strings.Cut(entry, "="); strings.HasPrefix(name, "AWS_") || strings.HasPrefix(name, "MINIO_") {
			t.Setenv(name, "")
		}
	}
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	dir := t.TempDir()
	return awsFiles{t, map[string]string{
		"AWS_CONFIG_FILE": dir + "/config", "AWS_SHARED_CREDENTIALS_FILE": dir + "/credentials", "AWS_PROFILE": "batch", "AWS_ENDPOINT_URL": endpoint,
	}}
}

func (f awsFiles) write(variable, text string) {
	f.t.Helper()
	if err := os.WriteFile(f.env[variable], []byte(text), 0o600); err != nil {
		f.t.Fatal(err)
	}
}

func (f awsFiles) writeKeys(id, secret string) {
	f.write("AWS_SHARED_CREDENTIALS_FILE", "[base]\naws_access_key_id = "+id+"\naws_secret_access_key = "+secret+"\n")
}

func (f awsFiles) read() (Config, error) {
	return FromURL("s3://bucket/run", func(name string) string { return f.env[name] })
}

func (f awsFiles) mustRead() Config {
	f.t.Helper()
	c, err := f.read()
	if err != nil {
		f.t.Fatal(err)
	}
	c.Attempts = 1
	return c
}

func findKeys(t *testing.T, c Config) (credentials.Value, error) {
	found, err := c.findCredentials(t.Context())
	if err != nil {
		return credentials.Value{}, err
	}
	return found.GetWithContext(nil)
}

// serveSTS imitates STS. A session lasts an hour, and its key says who has asked for it.
func serveSTS(t *testing.T) (url string, status *atomic.Int32) {
	status = new(atomic.Int32)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if code := status.Load(); code != 0 {
			w.WriteHeader(int(code))
			return
		}
		_, signer, _ := strings.Cut(r.Header.Get("Authorization"), "Credential=")
		signer, _, _ = strings.Cut(signer, "/")
		_, _ = fmt.Fprintf(w, "<%[1]sResponse><%[1]sResult><Credentials><AccessKeyId>for-%s</AccessKeyId><SecretAccessKey>s</SecretAccessKey>"+
			"<SessionToken>t</SessionToken><Expiration>%s</Expiration></Credentials></%[1]sResult></%[1]sResponse>", r.FormValue("Action"),
			signer+r.FormValue("WebIdentityToken")+r.FormValue("ExternalId"), time.Now().Add(time.Hour).UTC().Format(time.RFC3339))
	}))
	t.Cleanup(server.Close)
	return server.URL, status
}

func TestSourcesOfRoles(t *testing.T) {
	url, _ := serveSTS(t)
	for _, test := range []struct {
		settings   string
		hasKeys    bool // in the environment
		key, fault string
	}{
		{settings: "source_profile = base", key: "for-file"},
		{settings: "source_profile = base\nexternal_id = -7", key: "for-file-7"},
		{settings: "source_profile = first\n[profile first]\n" + roleARN + "source_profile = base", key: "for-for-file"},
		{settings: "web_identity_token_file = IDENTITY", key: "for-pod"},
		{settings: "source_profile = base", hasKeys: true, key: "variable"},
		{settings: "source_profile = gone", hasKeys: true, key: "variable"},
		{settings: "credential_source = Environment", hasKeys: true, key: "for-variable"},
		{settings: "", fault: "want source_profile"},
		{settings: "source_profile = gone", fault: "gone"},
		{settings: "source_profile = base\nmfa_serial = 1", fault: "mfa_serial"},
	} {
		f := newAWSFiles(t, url)
		f.writeKeys("file", "secret")
		f.env["IDENTITY"] = t.TempDir() + "/identity"
		f.write("IDENTITY", "pod")
		f.write("AWS_CONFIG_FILE", "[profile batch]\n"+roleARN+strings.Replace(test.settings, "IDENTITY", f.env["IDENTITY"], 1)+"\n")
		for _, name := range []string{"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"} {
			if test.hasKeys {
				f.env[name] = "variable"
				t.Setenv(name, "variable")
			}
		}
		if test.fault != "" {
			if _, err := f.read(); err == nil || !strings.Contains(err.Error(), test.fault) || !strings.Contains(err.Error(), `"batch"`) {
				t.Errorf("%q: %v; want an error with the profile and %q", test.settings, err, test.fault)
			}
		} else if v, err := findKeys(t, f.mustRead()); err != nil || v.AccessKeyID != test.key {
			t.Errorf("%q: key %q, %v; want %q", test.settings, v.AccessKeyID, err, test.key)
		}
	}
}

// TestRenewal: a session is renewed with the keys that the files have by then, and outlasts a fault
// of STS until it expires.
func TestRenewal(t *testing.T) {
	url, status := serveSTS(t)
	f := newAWSFiles(t, url)
	f.write("AWS_CONFIG_FILE", "[profile batch]\n"+roleARN+"source_profile = base\n")
	var passed time.Duration
	f.writeKeys("first", "secret")
	found := credentials.New(&sessionProvider{config: f.mustRead(), now: func() time.Time { return time.Now().Add(passed) }})
	for _, step := range []struct {
		minute    time.Duration
		key, want string
		status    int32
		fault     error
	}{
		{0, "first", "for-first", 0, nil}, {40, "second", "for-first", 0, nil}, {50, "second", "for-first", 503, nil},
		{51, "second", "for-second", 0, nil}, {70, "second", "", 503, checkpoints.ErrUnavailable}, {70, "second", "", 403, checkpoints.ErrDenied},
	} {
		passed = step.minute * time.Minute
		status.Store(step.status)
		f.writeKeys(step.key, "secret")
		if v, err := found.GetWithContext(nil); !errors.Is(err, step.fault) || v.AccessKeyID != step.want {
			t.Errorf("after %v: key %q, %v; want %q, %v", passed, v.AccessKeyID, err, step.want, step.fault)
		}
	}
}

// TestRoleOfMinIO takes the endpoint of S3 and of STS from the profile.
func TestRoleOfMinIO(t *testing.T) {
	s := miniotest.Start(t, os.Getenv(minio.Variable))
	s.MakeBucket("bucket")
	f := newAWSFiles(t, "")
	f.write("AWS_CONFIG_FILE", "[profile batch]\n"+roleARN+"source_profile = base\nendpoint_url = "+s.Endpoint()+"\n")
	f.writeKeys(s.AccessKey, s.SecretKey)
	c := f.mustRead()
	// MinIO is ready for objects before it is ready for sessions.
	v, err := findKeys(t, c)
	for limit := time.Now().Add(time.Minute); err != nil && time.Now().Before(limit); {
		<-time.After(100 * time.Millisecond)
		v, err = findKeys(t, c)
	}
	if err != nil || v.AccessKeyID == s.AccessKey || v.SessionToken == "" {
		t.Fatalf("key %q, %v; want that of a session", v.AccessKeyID, err)
	}
	store := open(t, c)
	if err := errors.Join(checkpoints.Probe(t.Context(), store, "a"), storetest.Put(t.Context(), store, "x", storetest.Content(300, 1), true)); err != nil {
		t.Error(err)
	}
	f.writeKeys(s.AccessKey, "another-secret")
	_, err = Open(t.Context(), c)
	wantError(t, err, checkpoints.ErrDenied)
	s.Kill()
	_, err = Open(t.Context(), c)
	wantError(t, err, checkpoints.ErrUnavailable)
}
