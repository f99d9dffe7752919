package s3

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints"
)

func TestFromURL(t *testing.T) {
	env := map[string]string{"AWS_ENDPOINT_URL": "http://general:9000", "AWS_ENDPOINT_URL_S3": "http://special:9000", "AWS_DEFAULT_REGION": " eu-1\n"}
	c, err := FromURL("s3://bucket/a/b/", func(name string) string { return env[name] })
	if err != nil || c.Bucket != "bucket" || c.Prefix != "a/b" || c.Endpoint != "http://special:9000" || c.Region != "eu-1" {
		t.Errorf("%+v, %v", c, err)
	}
	c, err = FromURL("s3://bucket", func(string) string { return "" })
	if err != nil || c.Prefix != "" || c.Endpoint != "" || c.Region != "" {
		t.Errorf("%+v, %v", c, err)
	}
	for _, bad := range []string{"", "bucket", "file:///x", "s3://", "s3:///x", "s3://user:hunter2@bucket", "s3://bucket?hunter2", "s3://b/../c", "s3://b\x00hunter2"} {
		_, err := FromURL(bad, func(string) string { return "" })
		if err == nil {
			t.Errorf("%q was accepted", bad)
		} else if strings.Contains(err.Error(), "hunter2") {
			t.Errorf("the error repeats what may be secret: %v", err)
		}
	}
}

// TestPrefixesAsTyped checks that no character of a prefix has a special meaning: objects get the
// keys that other tools expect, and the store's URL opens the same store.
func TestPrefixesAsTyped(t *testing.T) {
	for _, prefix := range []string{"50%", "a%20b", "x#1", "what?", "team a/run", "date=2024-01-01/a+b", "ü/é", "a@b:c", "a&b;c"} {
		for storeURL := "s3://bucket/" + prefix; ; {
			c, err := FromURL(storeURL, func(string) string { return "" })
			if err != nil || c.Prefix != prefix {
				t.Fatalf("%s: prefix %q, %v", storeURL, c.Prefix, err)
			}
			c.AccessKey, c.SecretKey = "id", "secret"
			s := open(t, c)
			if key := s.objectKey("x"); key != prefix+"/x" {
				t.Errorf("%s: key %q", storeURL, key)
			}
			if s.URL() == storeURL {
				break
			}
			storeURL = s.URL()
		}
	}
}

// TestProfile checks where endpoint and region come from.
func TestProfile(t *testing.T) {
	home := t.TempDir()
	path := filepath.Join(home, ".aws", "config")
	text := `[default]
region = eu-central-1
endpoint_url = http://files:1
[profile nested]
endpoint_url = http://files:1
services = local
[services local]
ec2 =
  endpoint_url = http://files:2
s3 =
  endpoint_url = http://files:3
`
	if err := errors.Join(os.Mkdir(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		env              map[string]string
		endpoint, region string
	}{
		{map[string]string{"HOME": home}, "http://files:1", "eu-central-1"},
		{map[string]string{"AWS_CONFIG_FILE": path}, "http://files:1", "eu-central-1"},
		{map[string]string{"HOME": home, "AWS_PROFILE": "nested"}, "http://files:3", ""},
		{map[string]string{"HOME": home, "AWS_PROFILE": "missing"}, "", ""},
		{map[string]string{"HOME": home, "AWS_ENDPOINT_URL": "http://env:1", "AWS_REGION": "us-1"}, "http://env:1", "us-1"},
		{map[string]string{"HOME": home, "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS": "true"}, "", "eu-central-1"},
		{map[string]string{"HOME": t.TempDir()}, "", ""},
	} {
		c, err := FromURL("s3://bucket", func(name string) string { return test.env[name] })
		if err != nil || c.Endpoint != test.endpoint || c.Region != test.region {
			t.Errorf("%v: endpoint %q, region %q, %v; want %q, %q", test.env, c.Endpoint, c.Region, err, test.endpoint, test.region)
		}
	}
	if _, err := FromURL("s3://bucket", func(name string) string { return map[string]string{"AWS_CONFIG_FILE": home}[name] }); err == nil || !strings.Contains(err.Error(), home) {
		t.Errorf("a file that cannot be read: %v, want an error that names it", err)
	}
}

func TestValidate(t *testing.T) {
	for field, change := range map[string]func(*Config){
		"bucket":     func(c *Config) { c.Bucket = "" },
		`bucket "b"`: func(c *Config) { c.Bucket = "b" },
		"prefix":     func(c *Config) { c.Prefix = "/a" },
		"secret key": func(c *Config) { c.SecretKey = "" },
		"part size":  func(c *Config) { c.PartSize = 1 },
		"stall":      func(c *Config) { c.Stall = 0 },
		"attempts":   func(c *Config) { c.Attempts = 0 },
		"endpoint":   func(c *Config) { c.Endpoint = "localhost:9000" },
	} {
		c := config("http://localhost:9000")
		if err := c.Validate(); err != nil {
			t.Fatal(err)
		}
		change(&c)
		if err := c.Validate(); err == nil || !strings.Contains(err.Error(), field) {
			t.Errorf("%s: %v, want an error that names it", field, err)
		}
	}
}

func TestURL(t *testing.T) {
	c := config("http://localhost:9000")
	if u := open(t, c).URL(); u != "s3://bucket/some/prefix" {
		t.Error(u)
	}
	c.Prefix = ""
	if u := open(t, c).URL(); u != "s3://bucket" {
		t.Error(u)
	}
}

func TestCredentialsOfEnvironment(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "id-of-env")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret-of-env")
	c := config("http://localhost:9000")
	c.AccessKey, c.SecretKey = "", ""
	open(t, c)
	v, err := findKeys(t, c)
	if err != nil || v.AccessKeyID != "id-of-env" {
		t.Errorf("found %q, %v", v.AccessKeyID, err)
	}
}

// Without credentials, Open fails at once, and the error lists the places that it searched.
func TestNoCredentials(t *testing.T) {
	for _, name := range []string{"AWS_ACCESS_KEY_ID", "AWS_ACCESS_KEY", "AWS_SECRET_ACCESS_KEY", "AWS_SECRET_KEY", "MINIO_ROOT_USER", "MINIO_ACCESS_KEY",
		"AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "AWS_PROFILE"} {
		t.Setenv(name, "")
	}
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", t.TempDir()+"/none")
	t.Setenv("AWS_CONFIG_FILE", t.TempDir()+"/none")
	// Open asks the metadata service at this address; nothing listens there.
	t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", "http://127.0.0.1:1/")
	c := config("http://localhost:9000")
	c.AccessKey, c.SecretKey = "", ""
	if _, err := Open(t.Context(), c); !errors.Is(err, checkpoints.ErrDenied) || !strings.Contains(err.Error(), "AWS_ACCESS_KEY_ID") {
		t.Errorf("open: %v, want ErrDenied and where it looked", err)
	}
}
