package job

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/ringleader-dev/ringleader/job/internal/check"
)

// parseAssignments returns a layer for each assignment.
func parseAssignments(assignments []string) (layers []layer, errs []error) {
	for _, a := range assignments {
		tree, err := parseAssignment(a)
		errs = append(errs, err)
		layers = append(layers, layer{"--set " + check.ClipText(a), tree})
	}
	return layers, errs
}

// parseAssignment turns "a.b.c=value" into the YAML tree of a job file with this one line.
func parseAssignment(text string) (*yaml.Node, error) {
	path, value, ok := strings.Cut(text, "=")
	if !ok || path == "" {
		return nil, fmt.Errorf("set %q: want field=value, as in what.seed=7", check.ClipText(text))
	}
	keys := strings.Split(path, ".")
	n, err := parseAssignedValue(findFieldType(keys), value)
	if err != nil {
		return nil, fmt.Errorf("--set %s: %w; want YAML, as in {name: value}", check.ClipText(text), err)
	}
	for _, key := range slices.Backward(keys) {
		n = &yaml.Node{
			Kind: yaml.MappingNode, Tag: "!!map",
			Content: []*yaml.Node{{Kind: yaml.ScalarNode, Tag: "!!str", Value: key}, n},
		}
	}
	return n, nil
}

// findFieldType returns the type of a field of Spec, or nil if there is no such field. All keys
// below a program's config have the type Values.
func findFieldType(keys []string) reflect.Type {
	t := reflect.TypeFor[Spec]()
	for _, key := range keys {
		if t == reflect.TypeFor[Values]() {
			break
		}
		if t.Kind() != reflect.Struct {
			return nil
		}
		i := slices.Index(fieldNames(t), key)
		if i < 0 {
			return nil
		}
		if t = t.Field(i).Type; t.Kind() == reflect.Pointer {
			t = t.Elem()
		}
	}
	return t
}

// parseAssignedValue reads the text after "=" as YAML if the field takes a mapping or a list. A
// single value stays as it is written, so that a path or a name needs no quotes.
func parseAssignedValue(field reflect.Type, text string) (*yaml.Node, error) {
	plain := &yaml.Node{Kind: yaml.ScalarNode, Value: text}
	readIf := func(isYAML bool, text string) *yaml.Node {
		if !isYAML {
			return plain
		}
		tree, _ := readTree([]byte(text)) // no YAML after all, as the pattern [ab]*.py
		return cmp.Or(tree, plain)
	}
	switch field {
	case nil:
		return plain, nil
	case reflect.TypeFor[Values](): // quotes tell the text "1" from the number
		return readIf(strings.IndexAny(text, `[{"'`) == 0, text), nil
	case reflect.TypeFor[Patterns](), reflect.TypeFor[SecretNames]():
		return readIf(strings.HasPrefix(text, "["), text), nil
	case reflect.TypeFor[ParameterGroups]():
		return readIf(true, cmp.Or(text, "[]")), nil
	case reflect.TypeFor[Labels](), reflect.TypeFor[Variables]():
	default:
		if field.Kind() != reflect.Struct {
			return plain, nil
		}
	}
	tree, err := readTree([]byte(text))
	if err != nil && strings.HasPrefix(text, "{") {
		return nil, cmp.Or(errors.Unwrap(err), err) // the cause, without a word of a file
	}
	if tree == nil || tree.Kind != yaml.MappingNode {
		return plain, nil // the decoder names the keys
	}
	return tree, nil
}
