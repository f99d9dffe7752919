package job

import "fmt"

// FormatVersion is the version of the canonical form that this package writes. Canonical leaves the
// version out while it is 1, so that a job has the same bytes in all programs of this version.
const FormatVersion = 1

// formerPreset was pinnerformer with a window of formerWindow.
const (
	formerPreset = "seed"
	formerWindow = 255
)

// successorsOf has, for each field, the values of earlier versions and the values that replace
// them.
var successorsOf = []struct {
	field      string
	value      func(*Spec) *string
	successors map[string]string
}{
	{"what.loss.weights", func(s *Spec) *string { return &s.What.Loss.Weights }, map[string]string{"seed": "positions"}},
	{
		"what.model.preset", func(s *Spec) *string { return &s.What.Model.Preset },
		map[string]string{formerPreset: "pinnerformer"},
	},
	{
		"what.reduction", func(s *Spec) *string { return &s.What.Reduction },
		map[string]string{"float32": "exact32", "bfloat16": "exact16"},
	},
}

// replaceFormerValues replaces the values that only earlier versions have. It returns a line for
// each of them.
func (s *Spec) replaceFormerValues() (notes []string) {
	for _, f := range successorsOf {
		value := f.value(s)
		successor, ok := f.successors[*value]
		if !ok {
			continue
		}
		if successor == "exact16" && s.What.Shards > maxShards16 {
			successor = "exact32"
		}
		notes = append(notes, fmt.Sprintf("%s: %s is the former name of %s, which is used", f.field, *value, successor))
		*value = successor
	}
	return notes
}
