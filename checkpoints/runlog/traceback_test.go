package runlog

import (
	"strings"
	"testing"
)

func TestFindTraceback(t *testing.T) {
	const failure = "worker w: step 6, shard 0: t.py line 5 in loss: LinAlgError: Singular matrix"
	spell := strings.NewReplacer("T", tracebackHeader, "E", "numpy.linalg.LinAlgError: Singular matrix")
	for printed, expected := range map[string]string{
		"x|T| a| b|E":             "T| a| b",
		"T| a| a|E":               "T| a| a",
		"T| a|T| a| b| b|E|E":     "T| a| b",
		"T| a|E|T| b|Other: text": "T| a",
		"T| a|Other: text":        "",
		"T| a":                    "",
	} {
		var lines []Line
		for text := range strings.SplitSeq(spell.Replace(printed), "|") {
			lines = append(lines, Line{Message: text, Fields: map[string]any{"from": "program", "job": "a"}}, Line{Message: "of the worker"})
		}
		if got := strings.Join(FindTraceback(lines, "a", failure), "|"); got != spell.Replace(expected) {
			t.Errorf("%s: found %q", printed, got)
		}
		if got := FindTraceback(lines, "b", failure); got != nil {
			t.Errorf("%s: another job has %q", printed, got)
		}
	}
}
