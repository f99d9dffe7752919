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

// Labels are names with values that say where workers are, such as the rack. The text has the form
// "rack=a7,room=2", with sorted names; no labels are the empty text.
type Labels string

// maxLabels is the number of labels that a worker or a job can have.
const maxLabels = 16

// namePattern matches the names and values of labels, and the names of queues.
var namePattern = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$`)

// LabelsOf returns labels from names and values, or an error that names what is not allowed.
func LabelsOf(values map[string]string) (Labels, error) {
	if len(values) > maxLabels {
		return "", fmt.Errorf("has %d labels; want at most %d", len(values), maxLabels)
	}
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(values)) {
		part := name + "=" + values[name]
		if !namePattern.MatchString(name) || !namePattern.MatchString(values[name]) {
			return "", badLabel(part)
		}
		parts = append(parts, part)
	}
	return Labels(strings.Join(parts, ",")), nil
}

func badLabel(text string) error {
	return fmt.Errorf("has the label %q; want NAME=VALUE, as in rack=a7, each of 1 to 63 letters, digits, dots, "+
		"dashes and underscores, with a letter or a digit first", check.ClipText(text))
}

// ParseLabels reads labels of the form "rack=a7".
func ParseLabels(texts []string) (Labels, error) {
	values := map[string]string{}
	for _, text := range texts {
		name, value, ok := strings.Cut(text, "=")
		if !ok {
			return "", badLabel(text)
		}
		if before, ok := values[name]; ok {
			return "", fmt.Errorf("has two values for %q: %q and %q; want one",
				check.ClipText(name), check.ClipText(before), check.ClipText(value))
		}
		values[name] = value
	}
	return LabelsOf(values)
}

// Map returns the value of each name.
func (l Labels) Map() map[string]string {
	values := map[string]string{}
	for part := range strings.SplitSeq(string(l), ",") {
		if name, value, ok := strings.Cut(part, "="); ok {
			values[name] = value
		}
	}
	return values
}

// MarshalJSON writes an object of texts.
func (l Labels) MarshalJSON() ([]byte, error) { return json.Marshal(l.Map()) }

// UnmarshalJSON reads what MarshalJSON writes.
func (l *Labels) UnmarshalJSON(text []byte) error {
	var values map[string]string
	err := json.Unmarshal(text, &values)
	if err == nil {
		*l, err = LabelsOf(values)
	}
	if err != nil {
		return fmt.Errorf("read labels: %w", err)
	}
	return nil
}

// mergeNode puts the labels of a YAML mapping over l. Values are texts as written: 007 is not 7. An
// empty text removes all labels.
func (l *Labels) mergeNode(n *yaml.Node) error {
	if n.Kind == yaml.ScalarNode && n.Tag != "!!null" && n.Value == "" {
		*l = ""
		return nil
	}
	if n.Kind != yaml.MappingNode {
		return fmt.Errorf("is %s; want names and values, as in {rack: a7}, or how.where.rack=a7 in a command",
			describeNode(n))
	}
	values, given := l.Map(), map[string]bool{}
	for i := 0; i+1 < len(n.Content); i += 2 {
		name, value := n.Content[i], n.Content[i+1]
		switch {
		case name.Kind != yaml.ScalarNode:
			return errors.New("has a name that is no text; want names and values, as in {rack: a7}")
		case value.Kind != yaml.ScalarNode || value.Tag == "!!null":
			return fmt.Errorf("has %s for %q; want one value, as in {rack: a7}",
				describeNode(value), check.ClipText(name.Value))
		case given[name.Value]:
			return fmt.Errorf("has %q twice", check.ClipText(name.Value))
		}
		values[name.Value], given[name.Value] = value.Value, true
	}
	merged, err := LabelsOf(values)
	if err == nil {
		*l = merged
	}
	return err
}
