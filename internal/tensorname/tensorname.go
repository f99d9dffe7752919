// Package tensorname matches the tensors of a PyTorch model with and without torch.compile, which
// puts "_orig_mod." into the names below each module that it wraps.
package tensorname

import (
	"cmp"
	"slices"
	"strings"
)

// Plain returns the name that a tensor has without torch.compile.
func Plain(name string) string {
	if !strings.Contains(name, "_orig_mod") {
		return name
	}
	parts := slices.DeleteFunc(strings.Split(name, "."), func(part string) bool { return part == "_orig_mod" })
	return strings.Join(parts, ".")
}

// Equal reports whether two names mean the same tensor.
func Equal(a, b string) bool { return Plain(a) == Plain(b) }

// Model has the names of a model's tensors. Make it with Model{}.
type Model map[string]string

// Add records one of the model's names.
func (m Model) Add(name string) {
	m[name] = name
	if plain := Plain(name); m[plain] == "" {
		m[plain] = name
	}
}

// Find returns the model's name for a tensor of a checkpoint, or the given name if it has none.
func (m Model) Find(name string) string { return cmp.Or(m[name], m[Plain(name)], name) }
