package job

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/big"
	"strconv"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"github.com/ringleader-dev/ringleader/job/internal/check"
)

// Values are names with values of any type, for a program. The text is a JSON object with sorted
// names; no names are the empty text. Numbers keep their type: 1.0 stays a float.
type Values string

// MarshalJSON writes the object itself, not a text with it.
func (v Values) MarshalJSON() ([]byte, error) {
	if v == "" {
		return []byte("{}"), nil
	}
	return []byte(v), nil
}

// UnmarshalJSON reads any JSON object.
func (v *Values) UnmarshalJSON(text []byte) error {
	tree, err := decodeValues(text)
	if err != nil {
		return err
	}
	*v, err = encodeValues(tree)
	return err
}

func decodeValues(text []byte) (map[string]any, error) {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	var tree map[string]any
	if err := d.Decode(&tree); err != nil && !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("read values of a program: %w", err)
	}
	return tree, nil
}

func encodeValues(tree map[string]any) (Values, error) {
	if len(tree) == 0 {
		return "", nil
	}
	text, err := json.Marshal(tree) // sorts the names
	return Values(text), err
}

// mergeNode puts the values of a YAML mapping over v. A mapping in both is merged too.
func (v *Values) mergeNode(n *yaml.Node) error {
	over, err := valueOfNode(n)
	if err != nil {
		return err
	}
	mapping, ok := over.(map[string]any)
	if !ok {
		return fmt.Errorf("is %s; want names and values", describeNode(n))
	}
	under, err := decodeValues([]byte(*v))
	if err != nil {
		return err
	}
	*v, err = encodeValues(mergeValues(under, mapping))
	return err
}

func mergeValues(under, over map[string]any) map[string]any {
	if under == nil {
		return over
	}
	for name, value := range over {
		before, isMapping := under[name].(map[string]any)
		if after, ok := value.(map[string]any); ok && isMapping {
			value = mergeValues(before, after)
		}
		under[name] = value
	}
	return under
}

// valueOfNode returns a value that encoding/json writes: numbers are json.Number.
func valueOfNode(n *yaml.Node) (any, error) {
	switch n.Kind {
	case yaml.MappingNode:
		tree := map[string]any{}
		for i := 0; i+1 < len(n.Content); i += 2 {
			name := n.Content[i]
			if name.Kind != yaml.ScalarNode {
				return nil, errors.New("has a name that is no text; want names and values")
			}
			if err := checkText(name.Value); err != nil {
				return nil, err
			}
			if _, ok := tree[name.Value]; ok {
				return nil, fmt.Errorf("has %q twice", check.ClipText(name.Value))
			}
			value, err := valueOfNode(n.Content[i+1])
			if err != nil {
				return nil, err
			}
			tree[name.Value] = value
		}
		return tree, nil
	case yaml.SequenceNode:
		list := make([]any, len(n.Content))
		for i, item := range n.Content {
			var err error
			if list[i], err = valueOfNode(item); err != nil {
				return nil, err
			}
		}
		return list, nil
	case yaml.ScalarNode:
		return valueOfScalar(n)
	}
	return nil, fmt.Errorf("has %s", describeNode(n))
}

// checkText refuses text that JSON cannot hold.
func checkText(s string) error {
	if !utf8.ValidString(s) {
		return fmt.Errorf("has %q; want text in UTF-8", check.ClipText(s))
	}
	return nil
}

func valueOfScalar(n *yaml.Node) (any, error) {
	digits := strings.ReplaceAll(n.Value, "_", "")
	// Python's whole numbers have any size. The YAML library takes large ones for floats.
	isNumber := n.ShortTag() == "!!int" || n.ShortTag() == "!!float"
	if x, ok := new(big.Int).SetString(digits, 0); ok && !x.IsInt64() && isNumber {
		return json.Number(x.String()), nil
	}
	switch n.ShortTag() {
	case "!!null":
		return nil, nil
	case "!!bool":
		var b bool
		return b, n.Decode(&b)
	case "!!int":
		if x, err := strconv.ParseInt(digits, 0, 64); err == nil {
			return json.Number(strconv.FormatInt(x, 10)), nil
		}
	case "!!float":
		x, err := strconv.ParseFloat(digits, 64)
		if err != nil || x-x != 0 {
			return nil, fmt.Errorf("has the number %s; want a finite one", check.ClipText(n.Value))
		}
		text := strconv.FormatFloat(x, 'g', -1, 64)
		if !strings.ContainsAny(text, ".e") {
			text += ".0"
		}
		return json.Number(text), nil
	}
	return n.Value, checkText(n.Value)
}
