package s3

import (
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/credentials/ssocreds"

	"github.com/ringleader-dev/ringleader/checkpoints"
)

// serveSessions imitates the services of a machine, of a container and of single sign-on. It counts
// the requests for the machine's role.
func serveSessions(t *testing.T) (url string, asked *atomic.Int32) {
	asked = new(atomic.Int32)
	expiry := time.Now().Add(time.Hour).UTC()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/latest/") {
			asked.Add(1)
		}
		switch r.URL.Path {
		case "/latest/api/token":
			w.Header().Set("X-Aws-Ec2-Metadata-Token-Ttl-Seconds", "600")
			_, _ = io.WriteString(w, "token")
		case "/latest/meta-data/iam/security-credentials/":
			_, _ = io.WriteString(w, "machine")
		case "/federation/credentials":
			_, _ = fmt.Fprintf(w, `{"roleCredentials": {"accessKeyId": "sign-on", "secretAccessKey": "s", "expiration": %d}}`, expiry.UnixMilli())
		default:
			_, _ = fmt.Fprintf(w, `{"Code": "Success", "AccessKeyId": %q, "SecretAccessKey": "s", "Token": "t", "Expiration": %q}`,
				filepath.Base(r.URL.Path), expiry.Format(time.RFC3339))
		}
	}))
	t.Cleanup(server.Close)
	return server.URL, asked
}

// setUpAWS gives the process a home with a configuration file, and points each service at a mock.
func setUpAWS(t *testing.T, settings, sessions, sts string) {
	newAWSFiles(t, "")
	home := t.TempDir()
	for name, value := range map[string]string{
		"HOME": home, "AWS_CONFIG_FILE": home + "/config", "AWS_SHARED_CREDENTIALS_FILE": home + "/credentials", "AWS_EC2_METADATA_DISABLED": "",
		"AWS_EC2_METADATA_SERVICE_ENDPOINT": sessions, "AWS_ENDPOINT_URL_SSO": sessions, "AWS_ENDPOINT_URL_SSO_OIDC": sessions,
		"AWS_ENDPOINT_URL": sts, "AWS_ENDPOINT_URL_STS": sts,
	} {
		t.Setenv(name, value)
	}
	files := map[string]string{home + "/config": settings, home + "/identity": "pod"}
	for session, lasts := range map[string]time.Duration{"valid": time.Hour, "expired": -time.Hour} {
		path, err := ssocreds.StandardCachedTokenFilepath(session)
		if err != nil {
			t.Fatal(err)
		}
		files[path] = fmt.Sprintf(`{"accessToken": "a", "expiresAt": %q}`, time.Now().Add(lasts).UTC().Format(time.RFC3339))
		files[home+"/config"] += "\n[sso-session " + session + "]\nsso_region = us-east-1\nsso_start_url = " + sessions + "\n"
	}
	for path, text := range files {
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
}

// TestSourcesOfCredentials checks that the first configured source decides, for a configuration
// from a URL and for one that a program has filled in. The machine has a role in all cases.
func TestSourcesOfCredentials(t *testing.T) {
	const (
		keys   = "aws_access_key_id = file\naws_secret_access_key = s"
		signOn = "[default]\nsso_account_id = 1\nsso_role_name = train\nsso_session = "
	)
	sts, _ := serveSTS(t)
	sessions, asked := serveSessions(t)
	for _, test := range []struct{ settings, variables, key, fault string }{
		{key: "machine"},
		{settings: "[profile batch]\nregion = eu-west-1", variables: "AWS_PROFILE=batch", key: "machine"},
		{variables: "AWS_EC2_METADATA_DISABLED=true", fault: "AWS_EC2_METADATA_DISABLED"},
		{variables: "AWS_CONTAINER_CREDENTIALS_FULL_URI=" + sessions + "/container", key: "container"},
		{settings: "[default]\n" + keys, key: "file"},
		{settings: "[profile batch]\n" + keys, variables: "AWS_PROFILE=batch", key: "file"},
		{settings: "[profile batch]\n" + keys, variables: "AWS_PROFILE=bacth", fault: "bacth"},
		{settings: "[profile batch]\n" + keys, variables: "AWS_DEFAULT_PROFILE=bacth", fault: "bacth"},
		{settings: "[default]\naws_access_key_id = file", fault: "partial credentials"},
		{settings: signOn + "valid", key: "sign-on"},
		{settings: signOn + "expired", fault: "aws sso login"},
		{settings: `[default]` + "\n" + `credential_process = echo '{"Version": 1, "AccessKeyId": "process", "SecretAccessKey": "s"}'`, key: "process"},
		{settings: "[default]\ncredential_process = false", fault: "credential_process: exit status 1"},
		{settings: "[default]\ncredential_process = echo SecretAccessKey=hunter2", fault: "credential_process"},
		{variables: "AWS_WEB_IDENTITY_TOKEN_FILE=~/identity AWS_ROLE_ARN=train", key: "for-pod"},
		{variables: "AWS_WEB_IDENTITY_TOKEN_FILE=~/gone AWS_ROLE_ARN=train", fault: "AWS_WEB_IDENTITY_TOKEN_FILE"},
		{settings: "[default]\n" + keys, variables: "AWS_ACCESS_KEY=aws AWS_SECRET_KEY=s MINIO_ROOT_USER=root MINIO_ROOT_PASSWORD=s", key: "aws"},
		{settings: "[default]\n" + keys, variables: "MINIO_ROOT_USER=root MINIO_ROOT_PASSWORD=s", key: "root"},
		{variables: "MINIO_ACCESS_KEY=minio MINIO_SECRET_KEY=s AWS_PROFILE=gone", key: "minio"},
		{variables: "AWS_ACCESS_KEY_ID=aws", fault: "without AWS_SECRET_ACCESS_KEY"},
	} {
		t.Run(test.key+test.fault, func(t *testing.T) {
			setUpAWS(t, test.settings, sessions, sts)
			for variable := range strings.FieldsSeq(test.variables) {
				name, value, _ := strings.Cut(variable, "=")
				t.Setenv(name, strings.Replace(value, "~", os.Getenv("HOME"), 1))
			}
			asked.Store(0)
			fromURL, err := FromURL("s3://bucket", os.Getenv)
			if err != nil {
				if test.fault == "" || !strings.Contains(err.Error(), test.fault) {
					t.Fatal(err)
				}
				return
			}
			configs := []Config{fromURL, DefaultConfig()}
			if os.Getenv("AWS_DEFAULT_PROFILE") != "" {
				configs = configs[:1] // AWS's package does not insist on this profile
			}
			for _, c := range configs {
				v, err := findKeys(t, c)
				if v.AccessKeyID != test.key || test.fault != "" && (!errors.Is(err, checkpoints.ErrDenied) || !strings.Contains(err.Error(), test.fault)) {
					t.Errorf("key %q, %v; want %q%s", v.AccessKeyID, err, test.key, test.fault)
				}
				if strings.Contains(fmt.Sprint(err), "hunter2") {
					t.Errorf("the error has a secret: %v", err)
				}
			}
			if test.key != "machine" && asked.Load() > 0 {
				t.Error("the machine's role was asked for")
			}
		})
	}
}

// TestOwnAuthority uses a server whose certificate only a bundle vouches for.
func TestOwnAuthority(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>")
	}))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	f := newAWSFiles(t, server.URL)
	f.env["AWS_ACCESS_KEY_ID"], f.env["AWS_SECRET_ACCESS_KEY"], f.env["BUNDLE"] = "id", "secret", t.TempDir()+"/bundle"
	f.write("BUNDLE", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	for _, test := range []struct{ variable, setting, fault string }{
		{variable: f.env["BUNDLE"]},
		{setting: "ca_bundle = " + f.env["BUNDLE"]},
		{fault: "x509"},
		{variable: f.env["BUNDLE"] + "-gone", fault: "AWS_CA_BUNDLE"},
		{variable: f.env["AWS_CONFIG_FILE"], fault: "has no certificate"},
	} {
		f.env["AWS_CA_BUNDLE"] = test.variable
		f.write("AWS_CONFIG_FILE", "[profile batch]\n"+test.setting+"\n")
		s, err := Open(t.Context(), f.mustRead())
		if err == nil {
			_, err = s.List(t.Context(), "")
			s.Close()
		}
		if (err == nil) != (test.fault == "") || !strings.Contains(fmt.Sprint(err), test.fault) {
			t.Errorf("%+v: %v", test, err)
		}
	}
}
