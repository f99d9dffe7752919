package job

import "strings"

// Unnamed says which settings of a program the job file leaves open. They have their usual defaults
// until opening the program shows that it needs others.
type Unnamed struct {
	Optimizer bool // the file has no field of what.optimizer
	Reduction bool
}

// Unnamed returns what ParseForOpening has found. It is zero for a job that was stored or sent,
// whose settings are final.
func (s *Spec) Unnamed() Unnamed { return s.unnamed }

// FixSettings makes the settings final.
func (s *Spec) FixSettings() { s.unnamed = Unnamed{} }

func findUnnamed(w *What, given map[string]int) Unnamed {
	if !w.HasProgram() {
		return Unnamed{}
	}
	_, hasReduction := given["what.reduction"]
	u := Unnamed{Optimizer: true, Reduction: !hasReduction}
	for field := range given {
		u.Optimizer = u.Optimizer && !strings.HasPrefix(field, "what.optimizer.")
	}
	return u
}
