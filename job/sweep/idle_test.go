package sweep

import (
	"strings"
	"testing"
)

func TestIdleFields(t *testing.T) {
	for lines, want := range map[string]string{
		"what.a=1 x, what.a=2 x":                   "what.a",
		"what.a=1 x, what.a=2 x, what.a=3 y":       "",
		"what.a=1 x":                               "",
		"how.a=1 x, how.a=2 x":                     "",
		"what.a=1 what.b=1 x, what.a=2 what.b=2 x": "",
		"what.a=1 what.b=1 x, what.a=1 what.b=2 x, what.a=2 what.b=1 y, what.a=2 what.b=2 y": "what.b",
	} {
		var results []Result
		for line := range strings.SplitSeq(lines, ",") {
			words := strings.Fields(line)
			results = append(results, Result{words[:len(words)-1], words[len(words)-1]})
		}
		if got := strings.Join(FindIdleFields(results), " "); got != want {
			t.Errorf("%s: idle fields %q, want %q", lines, got, want)
		}
	}
}
