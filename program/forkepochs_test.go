package program

import (
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/job"
)

// describeEpochs returns a job with 4 epochs of 16 steps, and then some assignments.
func describeEpochs(t *testing.T, assignments string) job.What {
	const source = "what: {program: {file: a.py, source: pass, examples: 96}, shards: 3, examples_per_shard: 2, epochs: 4}"
	spec, err := job.Parse([]byte(source), "/", strings.Fields(assignments)...)
	noError(t, err)
	return spec.What
}

// TestForksMakeWholePasses counts the uses of each example over a chain of forks.
func TestForksMakeWholePasses(t *testing.T) {
	type fork struct {
		step ringleader.Step
		set  string
	}
	for _, c := range []struct {
		forks       []fork
		least, most int // uses of the first 96 examples
		ofNew       int
	}{
		{[]fork{{32, "what.shards=6"}}, 4, 4, 0},
		{[]fork{{16, "what.shards=5"}}, 4, 4, 0},
		{[]fork{{40, "what.shards=6"}}, 4, 5, 0},
		{[]fork{{8, "what.seed=1"}}, 4, 5, 0},
		{[]fork{{8, "what.optimizer.lr=0.5"}}, 4, 4, 0},
		{[]fork{{48, "what.program.examples=200"}}, 4, 4, 1},
		{[]fork{{16, "what.shards=6"}, {27, "what.shards=6 what.optimizer.lr=0.5"}}, 4, 4, 0},
		{[]fork{{16, "what.shards=6"}, {24, "what.shards=1 what.program.examples=101"}}, 4, 4, 2},
	} {
		for _, order := range []string{"shard", "all", "none"} {
			shuffle := " what.program.shuffle=" + order
			w, uses, step := describeEpochs(t, shuffle), map[int]int{}, ringleader.Step(0)
			trainUntil := func(end ringleader.Step) {
				for s := NewSampler(w, w.Program.Examples); step < end; step++ {
					for shard := range w.Shards {
						indices, err := s.drawOwn(t.Context(), step, ringleader.Shard(shard))
						noError(t, err)
						for _, i := range indices {
							uses[i]++
						}
					}
				}
			}
			for _, f := range c.forks {
				trainUntil(f.step)
				next := describeEpochs(t, f.set+shuffle)
				next.Program.FirstEpoch = ChooseFirstEpoch(t.Context(), w, next, step, true)
				if found := ObjectToForkOrder(t.Context(), w, next, step); found != nil {
					t.Errorf("%+v, %s: %v", c, order, found)
				}
				w = next
			}
			trainUntil(NewSampler(w, w.Program.Examples).Steps())
			for i := range w.Program.Examples {
				if n := uses[i]; i < 96 && (n < c.least || n > c.most) || i >= 96 && n != c.ofNew {
					t.Fatalf("%+v, %s: example %d was trained %d times", c, order, i, n)
				}
			}
		}
	}
}

// A length in steps would only get the next objection.
func TestOrderedForksGetNoAdviceThatFails(t *testing.T) {
	for both, isAdvised := range map[string]bool{"": true, "what.program.shuffle=none ": false} {
		found := ObjectToForkOrder(t.Context(), describeEpochs(t, both), describeEpochs(t, both+"what.program.examples=192"), 16)
		if len(found) != 1 || strings.Contains(found[0].Remedy, "a length of") != isAdvised {
			t.Errorf("%q: %v", both, found)
		}
	}
}

// TestObjectionsToForks has forks that begin no new epoch.
func TestObjectionsToForks(t *testing.T) {
	describe := func(assignments string) job.What { return describeEpochs(t, assignments) }
	const bySteps, ordered = "what.epochs=0 what.steps=99 ", "what.program.shuffle=none "
	for _, c := range []struct {
		both, fork string
		step       ringleader.Step // an epoch of the source has 16
		reason     string          // empty: no objection
	}{
		{"", "what.optimizer.lr=0.5", 8, ""},
		{"", "what.shards=6", 0, ""},
		{"", "what.shards=6", 32, "2 epochs as 4, and train 0 more"},
		{"", "what.program.examples=192", 64, "no epoch left"},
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
