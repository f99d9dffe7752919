// Package s3 keeps the objects of a store in a bucket of S3 or of a server that speaks its
// protocol.
package s3

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/ringleader-dev/ringleader/checkpoints"
)

// Config names a bucket and bounds the requests to it.
type Config struct {
	Bucket string
	Prefix string // of all names, without a slash at either end; may be empty
	// Endpoint is the URL of the server; empty means Amazon's. Buckets of another server are
	// addressed by path.
	Endpoint string
	// Region is the region of the bucket. If it is empty, the region is us-east-1 with an Endpoint;
	// without one the server is asked for it.
	Region string
	// AccessKey, SecretKey and SessionToken are the credentials. If AccessKey is empty, the
	// credentials come from the first of: the environment variables of AWS and of MinIO, AWS's
	// shared files (including single sign-on and credential processes), the role of the machine or
	// pod. A source that is configured and fails is an error.
	AccessKey, SecretKey, SessionToken string

	// objects up to this size are sent in one request, larger ones in parts of this size
	PartSize int64
	// parts of an object that are sent at the same time; Put needs Parallel x PartSize bytes of
	// memory
	Parallel int
	Stall    time.Duration // an attempt fails when no byte moved in either direction for this long
	Attempts int           // per request

	profile  profile // gives the credentials if AccessKey is empty; zero: that of this process
	caBundle string  // a file with the certificates of further authorities; empty: none
}

// DefaultConfig returns the default sizes and timeouts; the caller adds the bucket.
func DefaultConfig() Config {
	return Config{PartSize: 16 << 20, Parallel: 4, Stall: 30 * time.Second, Attempts: 4}
}

// minPart is the smallest part that the protocol allows, except for the last part.
const minPart = 5 << 20

// FromURL returns the configuration for s3://BUCKET/PREFIX. The prefix is taken as it is written:
// "%", "?" and "#" have no meaning. getenv (os.Getenv) reads the standard variables of AWS:
// AWS_ENDPOINT_URL_S3 or AWS_ENDPOINT_URL, AWS_REGION or AWS_DEFAULT_REGION, AWS_CA_BUNDLE, the
// keys of AWS or of MinIO, and the names of the profile and its files. Endpoint, region and bundle
// may also come from the profile. If the profile has a role_arn, the store assumes that role. A
// credential_source, a web identity and the role of the machine read the environment of the
// process, not getenv.
func FromURL(address string, getenv func(string) string) (Config, error) {
	rest, ok := strings.CutPrefix(address, "s3://")
	bucket, prefix, _ := strings.Cut(rest, "/")
	if !ok || s3utils.CheckValidBucketName(bucket) != nil {
		// The text may hold a password, so the error does not repeat it.
		return Config{}, fmt.Errorf(
			"parse store URL: want s3://BUCKET or s3://BUCKET/PREFIX, with a valid name of a bucket")
	}
	c := DefaultConfig()
	c.Bucket, c.Prefix = bucket, strings.Trim(prefix, "/")
	if err := c.applyEnvironment(getenv); err != nil {
		return Config{}, err
	}
	return c, c.Validate()
}

// Validate returns an error that names the first invalid field.
func (c Config) Validate() error {
	switch {
	case c.Bucket == "":
		return fmt.Errorf("s3 configuration: bucket is empty")
	case s3utils.CheckValidBucketName(c.Bucket) != nil:
		return fmt.Errorf("s3 configuration: bucket %q: %w", c.Bucket, s3utils.CheckValidBucketName(c.Bucket))
	case c.Prefix != "" && checkpoints.CheckName(c.Prefix) != nil:
		return fmt.Errorf("s3 configuration: prefix %q: %w", c.Prefix, checkpoints.CheckName(c.Prefix))
	case c.AccessKey == "" != (c.SecretKey == ""):
		return fmt.Errorf("s3 configuration: access key and secret key: want both or neither")
	case c.PartSize < minPart:
		return fmt.Errorf("s3 configuration: part size %d: want at least %d", c.PartSize, minPart)
	case c.Parallel < 1:
		return fmt.Errorf("s3 configuration: parallel %d: want at least 1", c.Parallel)
	case c.Stall <= 0:
		return fmt.Errorf("s3 configuration: stall %v: want more than 0", c.Stall)
	case c.Attempts < 1:
		return fmt.Errorf("s3 configuration: attempts %d: want at least 1", c.Attempts)
	}
	_, _, err := c.serverAddress()
	return err
}

// serverAddress returns the host to connect to and whether to use TLS.
func (c Config) serverAddress() (host string, secure bool, err error) {
	if c.Endpoint == "" {
		return "s3.amazonaws.com", true, nil
	}
	u, err := url.Parse(c.Endpoint)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.User != nil ||
		strings.Trim(u.Path, "/") != "" {
		return "", false, fmt.Errorf(
			"s3 configuration: the endpoint must be http://host:port or https://host:port, without path and user")
	}
	return u.Host, u.Scheme == "https", nil
}

// clientOptions returns the options of the client. Trailing headers stay off, since not every
// server supports them, and every request has its hash in front.
func (c Config) clientOptions(transport http.RoundTripper, secure bool, found *credentials.Credentials) *minio.Options {
	o := &minio.Options{
		Creds:      found,
		Secure:     secure,
		Transport:  transport,
		Region:     c.Region,
		MaxRetries: c.Attempts,
	}
	if c.Endpoint != "" {
		o.BucketLookup, o.Region = minio.BucketLookupPath, cmp.Or(c.Region, "us-east-1")
	}
	return o
}
