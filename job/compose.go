package job

import (
	"bytes"
	"errors"

	"go.yaml.in/yaml/v3"
)

// Compose returns a job file that has the fields of some documents, and then of assignments as in
// --set. Later values win. It does not check the job.
func Compose(documents [][]byte, assignments ...string) ([]byte, error) {
	root := &yaml.Node{Kind: yaml.MappingNode}
	for _, doc := range documents {
		tree, err := readTree(doc)
		if err != nil {
			return nil, err
		}
		mergeTrees(root, tree)
	}
	layers, errs := parseAssignments(assignments)
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	for _, l := range layers {
		mergeTrees(root, l.tree)
	}
	var text bytes.Buffer
	encoder := yaml.NewEncoder(&text)
	encoder.SetIndent(2)
	err := errors.Join(encoder.Encode(root), encoder.Close())
	return text.Bytes(), err
}

// mergeTrees copies the fields of a mapping into another one. The texts of lists keep their quotes.
func mergeTrees(into, from *yaml.Node) {
	for i := 0; i+1 < len(from.Content); i += 2 {
		key, value := from.Content[i].Value, from.Content[i+1]
		own := childOf(into, key)
		if own == nil {
			own = &yaml.Node{}
			into.Content = append(into.Content, &yaml.Node{Kind: yaml.ScalarNode, Value: key}, own)
		}
		switch {
		case value.Kind == yaml.ScalarNode && value.Style != 0:
			*own = yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: value.Value}
		case value.Kind != yaml.MappingNode:
			*own = *value
		case own.Kind != yaml.MappingNode:
			*own = yaml.Node{Kind: yaml.MappingNode}
			fallthrough
		default:
			mergeTrees(own, value)
		}
	}
}
