package s3

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"gopkg.in/ini.v1"
)

// profile holds the settings of a profile in AWS's configuration file that concern S3.
type profile struct{ name, region, endpoint, role string }

// checkRole returns an error if the credentials would come from the role of the profile: the client
// library does not assume roles, and would pass over the setting. Credentials in the environment
// have precedence over the profile.
func (p profile) checkRole(getenv func(string) string) error {
	for _, name := range []string{"AWS_ACCESS_KEY_ID", "AWS_ACCESS_KEY", "AWS_WEB_IDENTITY_TOKEN_FILE", "MINIO_ROOT_USER", "MINIO_ACCESS_KEY"} {
		if getenv(name) != "" {
			return nil
		}
	}
	if p.role == "" {
		return nil
	}
	return fmt.Errorf("AWS profile %q: role_arn %s is not supported: set AWS_PROFILE to another profile, with "+
		"credential_process = aws configure export-credentials --profile %s", p.name, p.role, p.name)
}

// readProfile reads the profile AWS_PROFILE (default: "default") from the files AWS_CONFIG_FILE
// (default: ~/.aws/config) and AWS_SHARED_CREDENTIALS_FILE (default: ~/.aws/credentials). A missing
// file is an empty profile.
func readProfile(getenv func(string) string) (profile, error) {
	file, err := readSettings(getenv, "AWS_CONFIG_FILE", "config")
	if err != nil {
		return profile{}, err
	}
	shared, err := readSettings(getenv, "AWS_SHARED_CREDENTIALS_FILE", "credentials")
	if err != nil {
		return profile{}, err
	}
	name := cmp.Or(getenv("AWS_PROFILE"), "default")
	section := file.Section("profile " + name)
	if name == "default" && file.HasSection(name) {
		section = file.Section(name)
	}
	p := profile{
		name: name, region: section.Key("region").String(),
		role: cmp.Or(shared.Section(name).Key("role_arn").String(), section.Key("role_arn").String()),
	}
	if strings.EqualFold(getenv("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS"), "true") {
		return p, nil
	}
	services := file.Section("services " + section.Key("services").String())
	p.endpoint = cmp.Or(nestedValue(services.Key("s3"), "endpoint_url"), section.Key("endpoint_url").String())
	return p, nil
}

// readSettings reads one of AWS's files, which an environment variable may name.
func readSettings(getenv func(string) string, variable, name string) (*ini.File, error) {
	path := getenv(variable)
	if home := getenv("HOME"); path == "" && home != "" {
		path = filepath.Join(home, ".aws", name)
	}
	if path == "" {
		return ini.Empty(), nil
	}
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return ini.Empty(), nil
	} else if err != nil {
		return nil, fmt.Errorf("read AWS's configuration file: %w", err)
	}
	file, err := ini.LoadSources(ini.LoadOptions{AllowNestedValues: true}, text)
	if err != nil {
		return nil, fmt.Errorf("read AWS's configuration file %s: %w", path, err)
	}
	return file, nil
}

// nestedValue returns a setting of a service: an indented line below the name of the service.
func nestedValue(service *ini.Key, name string) string {
	for _, line := range service.NestedValues() {
		key, value, _ := strings.Cut(line, "=")
		if strings.TrimSpace(key) == name {
			return strings.TrimSpace(value)
		}
	}
	return ""
}
