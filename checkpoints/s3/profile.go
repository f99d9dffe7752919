package s3

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	awsconfig "github.com/aws/aws-sdk-go-v2/config"

	"github.com/ringleader-dev/ringleader/checkpoints"
)

// profile names a profile in AWS's shared files.
type profile struct {
	name            string // empty: "default", which need not exist
	configFile      string // empty: none
	credentialsFile string // empty: none
	stsEndpoint     string // that gives out the profile's role; empty: Amazon's
	hasRole         bool
}

func (p profile) nameOrDefault() string { return cmp.Or(p.name, "default") }

// findProfile returns the profile AWS_PROFILE (default: "default") in the files AWS_CONFIG_FILE
// (default: ~/.aws/config) and AWS_SHARED_CREDENTIALS_FILE (default: ~/.aws/credentials).
func findProfile(getenv func(string) string) profile {
	findFile := func(variable, name string) string {
		if home := getenv("HOME"); getenv(variable) == "" && home != "" {
			return filepath.Join(home, ".aws", name)
		}
		return getenv(variable)
	}
	return profile{
		name:       cmp.Or(getenv("AWS_PROFILE"), getenv("AWS_DEFAULT_PROFILE")),
		configFile: findFile("AWS_CONFIG_FILE", "config"), credentialsFile: findFile("AWS_SHARED_CREDENTIALS_FILE", "credentials"),
	}
}

// readSettings returns the settings of the profile. A missing file or profile has none.
func (p profile) readSettings() (awsconfig.SharedConfig, error) {
	for _, path := range []string{p.configFile, p.credentialsFile} {
		// AWS's package would pass over a file that it cannot open.
		if _, err := os.ReadFile(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return awsconfig.SharedConfig{}, fmt.Errorf("read AWS's configuration file: %w", err)
		}
	}
	settings, err := awsconfig.LoadSharedConfigProfile(context.Background(), p.nameOrDefault(), func(o *awsconfig.LoadSharedConfigOptions) {
		o.ConfigFiles, o.CredentialsFiles = []string{p.configFile}, []string{p.credentialsFile}
	})
	// A missing source_profile is a fault, and its error wraps this one.
	if _, missing := err.(awsconfig.SharedConfigProfileNotExistError); err != nil && !missing {
		return settings, fmt.Errorf("AWS profile %q: %w", p.nameOrDefault(), err)
	}
	return settings, nil
}

// applyEnvironment sets endpoint, region, bundle, and keys or profile. The variables precede the
// profile.
func (c *Config) applyEnvironment(variable func(string) string) error {
	getenv := func(name string) string {
		return strings.TrimSpace(variable(name)) // values from files often end with a newline
	}
	if err := c.applyKeys(getenv); err != nil {
		return err
	}
	hasKeys := c.AccessKey != "" || getenv("AWS_WEB_IDENTITY_TOKEN_FILE") != ""
	p := findProfile(getenv)
	settings, err := p.readSettings()
	c.Region = cmp.Or(getenv("AWS_REGION"), getenv("AWS_DEFAULT_REGION"), settings.Region)
	c.Endpoint, p.stsEndpoint = findEndpoint("S3", getenv, settings), findEndpoint("STS", getenv, settings)
	c.caBundle = cmp.Or(getenv("AWS_CA_BUNDLE"), settings.CustomCABundle)
	// A faulty profile does no harm if the environment has keys and an endpoint.
	if err != nil && (!hasKeys || c.Endpoint == "") {
		return err
	}
	// Credentials of the environment precede the profile, unless they are the source of its role.
	if hasKeys && (settings.RoleARN == "" || settings.CredentialSource != "Environment") {
		c.profile = profile{stsEndpoint: p.stsEndpoint}
		return nil
	}
	p.hasRole = settings.RoleARN != ""
	c.profile, c.AccessKey, c.SecretKey, c.SessionToken = p, "", "", ""
	if p.hasRole {
		return checkRole(settings)
	}
	return nil
}

// applyKeys sets the first pair of keys that the variables have.
func (c *Config) applyKeys(getenv func(string) string) error {
	id := cmp.Or(getenv("AWS_ACCESS_KEY_ID"), getenv("AWS_ACCESS_KEY"))
	for _, keys := range [][3]string{
		{id, cmp.Or(getenv("AWS_SECRET_ACCESS_KEY"), getenv("AWS_SECRET_KEY")), getenv("AWS_SESSION_TOKEN")},
		{getenv("MINIO_ROOT_USER"), getenv("MINIO_ROOT_PASSWORD")},
		{getenv("MINIO_ACCESS_KEY"), getenv("MINIO_SECRET_KEY")},
	} {
		if keys[0] != "" && keys[1] != "" {
			c.AccessKey, c.SecretKey, c.SessionToken = keys[0], keys[1], keys[2]
			return nil
		}
	}
	if id != "" { // AWS's package would go on to the next source
		return fmt.Errorf("%w: AWS_ACCESS_KEY_ID is set without AWS_SECRET_ACCESS_KEY; want both or neither", checkpoints.ErrDenied)
	}
	return nil
}

// findEndpoint returns the URL of a service, or "" for Amazon's.
func findEndpoint(service string, getenv func(string) string, settings awsconfig.SharedConfig) string {
	chosen := cmp.Or(getenv("AWS_ENDPOINT_URL_"+service), getenv("AWS_ENDPOINT_URL"))
	if strings.EqualFold(getenv("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS"), "true") {
		return chosen
	}
	ofService, _, _ := settings.GetServiceBaseEndpoint(context.Background(), service) // no error
	return cmp.Or(chosen, ofService, settings.BaseEndpoint)
}

// checkRole refuses a role that a daemon cannot assume. For a role without a source, AWS's package
// would ask the machine's metadata service, which the profile does not say.
func checkRole(s awsconfig.SharedConfig) error {
	hasSource := s.Source != nil || s.Credentials.HasKeys() ||
		cmp.Or(s.CredentialSource, s.WebIdentityTokenFile, s.CredentialProcess, s.SSOAccountID, s.LoginSession) != ""
	switch {
	case !hasSource:
		return fmt.Errorf("AWS profile %q: role_arn %s: want source_profile, credential_source or web_identity_token_file too", s.Profile, s.RoleARN)
	case s.MFASerial != "":
		return fmt.Errorf("AWS profile %q: mfa_serial needs a person who types codes: set AWS_PROFILE to another profile, with "+
			"credential_process = aws configure export-credentials --profile %s", s.Profile, s.Profile)
	}
	return nil
}
