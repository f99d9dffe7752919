package job

import (
	"strings"
	"testing"
)

func TestFieldsOfValidations(t *testing.T) {
	const file = "what: {program: {file: p.py}, steps: 9, validate: {every: epoch}, stop: {max: auc, patience: 2}}"
	for set, want := range map[string]string{
		"what.validate.every=1_000":   "",
		"how.checkpoint.keep_best=2":  "",
		"how.checkpoint.best.max=auc": "",
		"what.validate.every=-1":      "a number of steps, or epoch",
		"what.validate.every=0":       "what.stop is given without what.validate.every",
		"what.program.stream=true":    "what.validate.every is epoch with what.program.stream",
		"what.mixed=allow":            "all workers must get the same numbers",
		"what.stop.min=loss":          "want one of them",
		"what.stop.patience=0":        "what.stop.patience is 0",
		"how.checkpoint.best.min=auc": "how.checkpoint.best differs from what.stop",
		"what.program.fork_rate=old":  "want new or source",
		"what.program.fork_rate=new":  "with a built-in optimizer",
	} {
		s, _, err := ParseWithNotes([]byte(file), "/jobs", set)
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v; want %q", set, err, want)
		} else if err == nil {
			text, _ := Canonical(s)
			if again, err := FromCanonical(text); err != nil || again != s {
				t.Errorf("%s: %s is read as %+v, %v", set, text, again.What, err)
			}
		}
	}
}
