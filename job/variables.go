package job

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/ringleader-dev/ringleader/job/internal/check"
)

// Variables are public environment variables. The text has the entries NAME=VALUE in the order of
// their names, with a NUL between them, so that jobs stay comparable.
type Variables string

// Limits of what.program.env.
const (
	maxVariables     = 100
	maxVariableBytes = 32 << 10 // of all entries
)

// variablesOf returns variables from names and values. It refuses only what the text cannot hold.
func variablesOf(values map[string]string) (Variables, error) {
	var entries []string
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if strings.ContainsAny(name, "=\x00") {
			return "", CheckVariableName(name)
		}
		if strings.Contains(values[name], "\x00") || checkText(values[name]) != nil {
			return "", fmt.Errorf("has a NUL or no UTF-8 in the value of %q; want text", check.ClipText(name))
		}
		entries = append(entries, name+"="+values[name])
	}
	return Variables(strings.Join(entries, "\x00")), nil
}

// Entries returns the variables as NAME=VALUE.
func (v Variables) Entries() []string {
	if v == "" {
		return nil
	}
	return strings.Split(string(v), "\x00")
}

// Map returns the value of each name.
func (v Variables) Map() map[string]string { return mapEntries(v.Entries()) }

// mapEntries returns the last value of each name among entries NAME=VALUE.
func mapEntries(entries []string) map[string]string {
	values := map[string]string{}
	for _, entry := range entries {
		name, value, _ := strings.Cut(entry, "=")
		values[name] = value
	}
	return values
}

// MarshalJSON writes an object of texts.
func (v Variables) MarshalJSON() ([]byte, error) { return json.Marshal(v.Map()) }

// UnmarshalJSON reads what MarshalJSON writes.
func (v *Variables) UnmarshalJSON(text []byte) error {
	var values map[string]string
	err := json.Unmarshal(text, &values)
	if err == nil {
		*v, err = variablesOf(values)
	}
	if err != nil {
		return fmt.Errorf("read variables: %w", err)
	}
	return nil
}

// mergeNode puts the variables of a YAML mapping over v. Values are texts as written: 007 is not 7.
func (v *Variables) mergeNode(n *yaml.Node) (err error) {
	const want = "want names and values, as in {HF_HUB_OFFLINE: 1}"
	if n.Kind != yaml.MappingNode {
		return fmt.Errorf("is %s; %s, or what.program.env.HF_HUB_OFFLINE=1 in a command", describeNode(n), want)
	}
	values, given := v.Map(), map[string]bool{}
	for i := 0; i+1 < len(n.Content); i += 2 {
		name, value := n.Content[i], n.Content[i+1]
		switch {
		case name.Kind != yaml.ScalarNode:
			return errors.New("has a name that is no text; " + want)
		case value.Kind != yaml.ScalarNode || value.Tag == "!!null":
			return fmt.Errorf("has %s for %q; %s", describeNode(value), check.ClipText(name.Value), want)
		case given[name.Value]:
			return fmt.Errorf("has %q twice", check.ClipText(name.Value))
		}
		values[name.Value], given[name.Value] = value.Value, true
	}
	*v, err = variablesOf(values)
	return err
}

var (
	variableName = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]{0,99}$`)
	// credentialName matches names that are those of credentials beyond doubt. EOS_TOKEN is not.
	credentialName = regexp.MustCompile(`(^|_)(PASSWORD|SECRET|API_KEY|ACCESS_KEY|(HF|HUB|AUTH|ACCESS|API|SESSION)_TOKEN)$`)
)

// reservedVariables are set by the worker, for the program or for uv. Stored jobs must stay valid,
// so a name cannot be added without a new field of the job.
var reservedVariables = []string{
	"PATH", "HOME", "USER", "LOGNAME", "TMPDIR", "TMP", "TEMP", "VIRTUAL_ENV", "PROJECT_SITE_PACKAGES",
	"CUDA_VISIBLE_DEVICES", "OMP_NUM_THREADS", "MKL_NUM_THREADS", "OPENBLAS_NUM_THREADS", "XLA_FLAGS",
	"TORCHINDUCTOR_DETERMINISTIC", "XLA_PYTHON_CLIENT_PREALLOCATE", "PYTORCH_NVML_BASED_CUDA_CHECK",
	"PYTHONHASHSEED", "PYTHONUNBUFFERED", "TOKENIZERS_PARALLELISM", "CUBLAS_WORKSPACE_CONFIG",
	"UV_NO_PROGRESS", "UV_NO_WRAP", "UV_PROJECT_ENVIRONMENT", "UV_CACHE_DIR", "UV_LINK_MODE", "UV_PYTHON_INSTALL_DIR",
}

// CheckVariableName returns an error unless a job may give its program a variable of this name. The
// text follows the name of a field. It leaves out what follows an equals sign, which may be secret.
func CheckVariableName(name string) error {
	switch before, _, hasValue := strings.Cut(name, "="); {
	case hasValue:
		return fmt.Errorf("has the name %q with a value; want the name alone", check.ClipText(before))
	case !variableName.MatchString(name):
		return fmt.Errorf("has the name %q; want 1 to 100 letters, digits and underscores without a digit first, as in HF_TOKEN", check.ClipText(name))
	case slices.Contains(reservedVariables, name), strings.HasPrefix(name, "RINGLEADER_"):
		return fmt.Errorf("has the name %s, which is reserved for the worker's own variables; want another name", name)
	}
	return nil
}

// checkVariables checks what.program.env and how.secrets.
func (c *checker) checkVariables(s *Spec) {
	env := s.What.Program.Env
	public, secrets := env.Map(), s.How.Secrets.List()
	if len(public) > maxVariables || len(env) > maxVariableBytes {
		c.AddError("what.program.env", "has %d variables of %d bytes; want at most %d of %d", len(public), len(env), maxVariables, maxVariableBytes)
		return
	}
	for _, name := range slices.Sorted(maps.Keys(public)) {
		if err := CheckVariableName(name); err != nil {
			c.AddError("what.program.env", "%v", err)
		} else if slices.Contains(secrets, name) {
			c.AddError("what.program.env", "has %s, which is in how.secrets too; want it in one of them", name)
		} else if credentialName.MatchString(name) {
			c.AddError("what.program.env", "has %s, and everyone who sees the job sees its value; want the name in how.secrets", name)
		}
	}
	if len(secrets) > maxSecrets {
		c.AddError("how.secrets", "has %d names; want at most %d", len(secrets), maxSecrets)
		return
	}
	if len(secrets) > 0 && !s.What.HasProgram() {
		c.AddError("how.secrets", "is given without what.program; want no value: only programs get secrets")
	}
	for i, name := range secrets {
		if err := CheckVariableName(name); err != nil {
			c.AddError("how.secrets", "%v", err)
		} else if slices.Contains(secrets[:i], name) {
			c.AddError("how.secrets", "has %s twice", name)
		}
	}
}
