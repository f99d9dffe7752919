package job

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
)

const (
	// MaxSecretBytes limits the value of a secret. Linux allows a variable 128 KiB.
	MaxSecretBytes = 32 << 10
	maxSecrets     = 32 // of a job
)

// SecretNames are the names of a job's secrets. The text has one in each line, as Patterns have.
type SecretNames string

// List returns the names.
func (s SecretNames) List() []string { return Patterns(s).List() }

// MarshalJSON writes a list of texts.
func (s SecretNames) MarshalJSON() ([]byte, error) { return Patterns(s).MarshalJSON() }

// UnmarshalJSON reads what MarshalJSON writes.
func (s *SecretNames) UnmarshalJSON(text []byte) error { return (*Patterns)(s).UnmarshalJSON(text) }

func (s *SecretNames) mergeNode(n *yaml.Node) error {
	if (*Patterns)(s).mergeNode(n) != nil {
		return errors.New("is no list of names; want one as in [HF_TOKEN], and the values from ringleader secret set")
	}
	return nil
}

// CheckSecretValue returns an error unless a variable can have the value. The text follows the name
// of the secret, and has no part of the value.
func CheckSecretValue(value []byte) error {
	switch {
	case len(value) == 0:
		return fmt.Errorf("is empty; want 1 to %d bytes", MaxSecretBytes)
	case len(value) > MaxSecretBytes:
		return fmt.Errorf("is too large; want at most %d bytes", MaxSecretBytes)
	case bytes.IndexByte(value, 0) >= 0 || !utf8.Valid(value):
		return errors.New("has a NUL or is no UTF-8; want text, such as the output of base64")
	}
	return nil
}

// Secrets are the values of a job's secrets. They print as "[secrets]", so that they cannot reach a
// log by accident. The zero value has none.
type Secrets struct {
	values *Variables // fmt prints only the address if a struct has the Secrets in a private field
}

// SelectSecrets returns the named secrets from the values by name. If one is missing or invalid, it
// returns the others, and an error that names it.
func SelectSecrets(names SecretNames, values map[string]string) (Secrets, error) {
	selected := map[string]string{}
	var problems []string
	for _, name := range names.List() {
		if value, found := values[name]; !found {
			problems = append(problems, name+" is not set")
		} else if err := CheckSecretValue([]byte(value)); err != nil {
			problems = append(problems, name+" "+err.Error())
		} else {
			selected[name] = value
		}
	}
	all, err := variablesOf(selected)
	if err == nil && problems != nil {
		err = errors.New(strings.Join(problems, "; "))
	}
	if err != nil {
		err = fmt.Errorf("how.secrets: %w", err)
	}
	return Secrets{&all}, err
}

// ReadSecrets is SelectSecrets for the entries NAME=VALUE of a process's environment.
func ReadSecrets(names SecretNames, environment []string) (Secrets, error) {
	s, err := SelectSecrets(names, mapEntries(environment))
	if err != nil {
		err = fmt.Errorf("%w (on this machine, secrets are the command's environment variables)", err)
	}
	return s, err
}

// Entries returns the secrets as NAME=VALUE, in the order of their names.
func (s Secrets) Entries() []string {
	if s.values == nil {
		return nil
	}
	return s.values.Entries()
}

// Map returns the value of each name.
func (s Secrets) Map() map[string]string { return mapEntries(s.Entries()) }

// String hides the values.
func (Secrets) String() string { return "[secrets]" }
