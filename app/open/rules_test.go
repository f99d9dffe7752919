package open_test

import (
	"flag"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/checkpoints/runstore/runmodel"
	"github.com/ringleader-dev/ringleader/internal/testkit/faketime"
)

var (
	sequences     = flag.Uint64("sequences", 1000, "number of sequences that TestRulesOfRuns draws")
	firstSequence = flag.Uint64("first-sequence", 0, "seed of the first sequence")
	finales       = flag.String("finales", "", "try only the sequences whose finale matches this regular expression")
	untilRule     = flag.Int("until-rule", 0, "stop at the first violation of the rule with this number")
)

// TestRulesOfRuns checks the five rules on random sequences of commands. It shrinks and reports the
// first sequence for each kind of violation.
func TestRulesOfRuns(t *testing.T) {
	drawCommands := func(seed uint64) runmodel.Sequence { return runmodel.Draw(seed, runmodel.Release08) }
	if *untilRule != 0 { // a fault may show in only one kind, so the two take turns
		checkSequences(t, func(seed uint64) runmodel.Sequence {
			if seed%2 == 0 {
				return drawCommands(seed / 2)
			}
			return runmodel.DrawNights(seed / 2)
		})
		return
	}
	t.Run("commands", func(t *testing.T) { checkSequences(t, drawCommands) })
	t.Run("nights", func(t *testing.T) { checkSequences(t, runmodel.DrawNights) })
}

func checkSequences(t *testing.T, draw func(seed uint64) runmodel.Sequence) {
	defer debug.SetGCPercent(debug.SetGCPercent(1000)) // the heap is tiny
	shared := newFixtures(t)
	faketime.Test(t, func(t *testing.T) {
		check := func(s runmodel.Sequence) (kind string, v *runmodel.Violation) {
			w := newWorld(t, shared, s.Kind)
			defer w.close()
			if v = runmodel.Check(w, s); v != nil {
				kind, _, _ = strings.Cut(v.Text, ":")
			}
			return kind, v
		}
		selected := regexp.MustCompile(*finales)
		failed := map[string]int{}
		for seed := *firstSequence; seed < *firstSequence+*sequences; seed++ {
			s := draw(seed)
			if !selected.MatchString(string(s.Finale)) {
				continue
			}
			kind, v := check(s)
			if v == nil {
				continue
			}
			failed[kind]++
			if failed[kind] > 1 {
				continue
			}
			s = runmodel.Shrink(s, func(simpler runmodel.Sequence) bool {
				other, _ := check(simpler)
				return other == kind
			})
			_, v = check(s)
			t.Errorf("seed %d: %v\n%v", seed, v, s)
			if v.Rule == *untilRule {
				return
			}
		}
		for kind, n := range failed {
			t.Logf("%d sequences: %s", n, kind)
		}
	})
}

// advanceClock moves the fake clock on which all worlds run.
func advanceClock(by time.Duration) { time.Sleep(by) }

// TestRareSequences repeats sequences that have found faults, and lie beyond the usual seeds.
func TestRareSequences(t *testing.T) {
	shared := newFixtures(t)
	faketime.Test(t, func(t *testing.T) {
		for _, seed := range []uint64{5338, 6194, 35643, 68233, 86958} {
			s := runmodel.Draw(seed, runmodel.Release08)
			s.Actions = slices.DeleteFunc(s.Actions, runmodel.Action.Prunes) // they could hide it
			if v := runmodel.Check(newWorld(t, shared, s.Kind), s); v != nil {
				t.Errorf("seed %d: %v\n%v", seed, v, s)
			}
		}
	})
}
