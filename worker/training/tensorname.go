package training

import (
	"cmp"
	"slices"
	"strings"
)

// PlainName returns the name that a tensor has without torch.compile.
func PlainName(name string) string {
	if !strings.Contains(name, "_orig_mod") {
		return name
	}
	parts := slices.DeleteFunc(strings.Split(name, "."), func(part string) bool { return part == "_orig_mod" })
	return strings.Join(parts, ".")
}

// IsSameTensor reports whether two names mean the same tensor.
func IsSameTensor(a, b string) bool { return PlainName(a) == PlainName(b) }

// TensorNames has the names of a model's tensors. Make it with Model{}.
type TensorNames map[string]string

// Add records one of the model's names.
func (m TensorNames) Add(name string) {
	m[name] = name
	if plain := PlainName(name); m[plain] == "" {
		m[plain] = name
	}
}

// Find returns the model's name for a tensor of a checkpoint, or the given name if it has none.
func (m TensorNames) Find(name string) string { return cmp.Or(m[name], m[PlainName(name)], name) }
