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

// replaceFormerValues replaces the values that only earlier versions have. It returns a line for
// each of them.
func (s *Spec) replaceFormerValues() (notes []string) {
	replace := func(field string, value *string, former, successor string) {
		if *value == former {
			notes = append(notes,
				fmt.Sprintf("%s: %s is the former name of %s, which is used", field, former, successor))
			*value = successor
		}
	}
	w := &s.What
	replace("what.loss.weights", &w.Loss.Weights, "seed", "positions")
	replace("what.model.preset", &w.Model.Preset, formerPreset, "pinnerformer")
	replace("what.reduction", &w.Reduction, "float32", "exact32")
	if w.Shards > maxNarrowShards {
		replace("what.reduction", &w.Reduction, "bfloat16", "exact32")
	} else {
		replace("what.reduction", &w.Reduction, "bfloat16", "exact16")
	}
	if s.How.Update == UpdateOnHost {
		s.How.Update = "" // the default, in the form that earlier versions can read
	}
	return notes
}
