package program

import (
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/job"
)

func TestObjectionsToForks(t *testing.T) {
	describe := func(assignments string) job.What {
		const source = "what: {program: {file: a.py, source: pass, examples: 96}, shards: 3, examples_per_shard: 2, epochs: 4}"
		spec, err := job.Parse([]byte(source), "/", strings.Fields(assignments)...)
		if err != nil {
			t.Fatal(err)
		}
		return spec.What
	}
	const bySteps, ordered = "what.epochs=0 what.steps=99 ", "what.program.shuffle=none "
	for _, c := range []struct {
		both, fork string
		step       ringleader.Step // an epoch of the source has 16
		reason     string          // empty: no objection
	}{
		{"", "what.optimizer.lr=0.5", 8, ""},
		{"", "what.shards=6", 0, ""},
		{"", "what.shards=6", 32, "2 epochs as 4, and train 0 more"},
		{"", "what.program.examples=192", 16, "1 epochs as 0.5"},
		{"", "what.program.examples=95", 16, ""},
		{"", "what.seed=1", 16, ""},
		{"", "what.seed=1", 8, "skip some examples"},
		{bySteps, "what.shards=6", 8, ""},
		{bySteps + ordered, "what.program.examples=192", 8, ""},
		{bySteps + ordered, "what.program.examples=192", 20, "before example 24 of the ordered data, and the fork would go on at example 120"},
	} {
		found := ObjectToForkOrder(t.Context(), describe(c.both), describe(c.both+c.fork), c.step)
		if (found != nil) != (c.reason != "") || found != nil && !strings.Contains(found[0].Reason, c.reason) {
			t.Errorf("%+v: %v", c, found)
		}
	}
}
