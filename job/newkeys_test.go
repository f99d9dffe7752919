package job_test

import (
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/job"
)

func TestNewKeysOfConfigAreNamed(t *testing.T) {
	const file = `what: {steps: 1, program: {file: p.py, config: {
  width: 8, model: {heads: 2, norm: {eps: 0.1}}, layers: [{kind: conv, size: 3}, {kind: pool}], sizes: [1, 2]}}}`
	for assignment, want := range map[string][]string{
		".width=16":                      nil,
		".model.norm.eps=0.2":            nil,
		"={model: {heads: 4}}":           nil,
		".sizes=[3, 4, 5]":               nil,
		".layers=[{kind: a}, {size: 1}]": nil,
		".widht=16":                      {`"widht" under what.program.config,`, `mean "width"?`},
		".heads=4":                       {`"heads" under what.program.config,`},
		".modle.heads=4":                 {`"modle" under what.program.config,`, `mean "model"?`},
		".model.norm.esp=0.2":            {`"esp" under what.program.config.model.norm,`},
		".model={haeds: 4}":              {`"haeds" under what.program.config.model,`, `mean "heads"?`},
		".sizes.0=3":                     {`"0" under what.program.config.sizes,`},
		".layers=[{sise: 1}, {sise: 2}]": {`"sise" under what.program.config.layers[],`, `mean "size"?`},
	} {
		_, notes, err := job.ParseWithNotes([]byte(file), "/jobs", "what.program.config"+assignment)
		if err != nil || len(notes) != min(len(want), 1) {
			t.Errorf("%s: notes %q, error %v; want %q", assignment, notes, err, want)
			continue
		}
		for _, part := range want {
			if !strings.Contains(notes[0], part) {
				t.Errorf("%s: note %q lacks %q", assignment, notes[0], part)
			}
		}
	}
}
