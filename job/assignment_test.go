package job

import (
	"strings"
	"testing"
)

// TestAssignmentsEqualTheFile: a value means the same after --set as in a job file, at each depth.
func TestAssignmentsEqualTheFile(t *testing.T) {
	const network, program = "what.data=d what.steps=9", "what.program.file=p.py what.steps=9 what.validate.every=3"
	for _, c := range []struct{ base, field, value string }{
		{program, "what.stop", `{"min": "val", "patience": 1}`},
		{program, "what.stop", "min: val\npatience: 2"},
		{program, "what.program", `{config: {a: [1, "[2]", {b: TRUE}], c: "{d: 1}"}, env: {A: 007}, include: [x, "*.json"]}`},
		{program, "what.program.env", `{A: 1, B: "x y"}`},
		{program, "what.program.config.a", `{b: [1.0, "1", null]}`},
		{program, "what.program.include", `[configs, "*.json"]`},
		{program, "what.program.sparse", "False"},
		{program, "what", "{examples_per_shard: 3, optimizer: {name: sgd, nesterov: TRUE, momentum: 0.5}}"},
		{program, "how.secrets", "[A, B]"},
		{network, "what.model", "{preset: tiny, drop_features: {duration: True}}"},
		{network, "what", "{task: rank}"},
		{network, "what.optimizer", `{lr: 1e-05, groups: [{params: "*.bias", lr: 0}]}`},
		{network, "what.optimizer.groups", `[{params: "[x]", weight_decay: 0}]`},
		{network, "how", "{where: {rack: a7}, workers: {max: 2}, time_limit: 1h}"},
		{network, "how.where", "{rack: 007}"},
	} {
		var file strings.Builder
		indent := ""
		for key := range strings.SplitSeq(c.field, ".") {
			file.WriteString(indent + key + ":\n")
			indent += "  "
		}
		file.WriteString(indent + strings.ReplaceAll(c.value, "\n", "\n"+indent))
		base := strings.Fields(c.base)
		want, err := Parse([]byte(file.String()), "/jobs", base...)
		if err != nil {
			t.Errorf("%s: %v", &file, err)
		}
		if got, err := Parse(nil, "/jobs", append(base, c.field+"="+c.value)...); err != nil || got != want {
			t.Errorf("%s=%s: %v\n got %+v\nwant %+v", c.field, c.value, err, got, want)
		}
	}
}

// TestAssignedMappingIsMerged: other keys keep the values of the file, and a single value stays
// text, also if it looks like YAML.
func TestAssignedMappingIsMerged(t *testing.T) {
	s, err := Parse([]byte("what: {steps: 9, optimizer: {lr: 0.5, clip: 2}}"), "/jobs", "what.optimizer={clip: 3}", "what.data={a: b}")
	if o := s.What.Optimizer; err != nil || o.LR != .5 || o.Clip != 3 || s.What.Data != "/jobs/{a: b}" {
		t.Errorf("%+v, %v", s.What, err)
	}
}

// TestWrongAssignedMappings: an error names the assignment or the field, and no line of the file.
func TestWrongAssignedMappings(t *testing.T) {
	for assignment, want := range map[string]string{
		"how.workers={mux: 2}":         `--set how.workers={mux: 2}: `,
		"how.workers={max: 2":          `--set how.workers={max: 2: yaml: `,
		"how.workers={max: 1, max: 2}": `--set how.workers={max: 1, max: 2}: how.workers.max is given twice`,
		"how.workers=[2]":              `--set how.workers=[2]: how.workers is "[2]"; want keys: min, max`,
		"how.workers=null":             `--set how.workers=null: how.workers is "null"; want keys: min, max`,
		"how.workers={min: -1}":        `how.workers.min is -1`,
	} {
		if _, err := Parse([]byte("what: {data: d, steps: 9}"), "/jobs", assignment); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%s: %v, want %s", assignment, err, want)
		}
	}
}

func TestSpellingsOfBooleans(t *testing.T) {
	for text, want := range map[string]bool{"true": true, "True": true, "TRUE": true, "false": false, "False": false, "FALSE": false} {
		s, err := Parse([]byte("what: {data: d, steps: 9, loss: {full_windows: "+text+"}}"), "/jobs")
		if err != nil || s.What.Loss.FullWindows != want {
			t.Errorf("%s: %t, %v", text, s.What.Loss.FullWindows, err)
		}
	}
}

// TestFloat32OnAGPUIsNoted: only PinnerFormer gets the note, and the device changes no default.
func TestFloat32OnAGPUIsNoted(t *testing.T) {
	for set, isNoted := range map[string]bool{
		"what.data=d how.device=cuda":                         true,
		"what.data=d how.device=cuda what.precision=bfloat16": false,
		"what.data=d how.device=cuda what.task=rank":          false,
		"what.program.file=p.py how.device=cuda":              false,
		"what.data=d":                                         false,
	} {
		file, assignments := []byte("what: {steps: 9}"), strings.Fields(set)
		s, notes, err := ParseWithNotes(file, "/jobs", assignments...)
		if err != nil || strings.Contains(strings.Join(notes, ""), "tensor cores") != isNoted {
			t.Errorf("%s: notes %q, %v", set, notes, err)
		}
		if onCPU, err := Parse(file, "/jobs", append(assignments, "how.device=cpu")...); err != nil || onCPU.What != s.What {
			t.Errorf("%s: the job differs on a CPU: %v", set, err)
		}
	}
}
