package schedule

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/coordinator/state"
)

// TestPeopleTakeTurns plays the jobs of several people on one worker. A job's name begins with its
// owner. "end" lets the running job succeed, and "-NAME" cancels a job.
func TestPeopleTakeTurns(t *testing.T) {
	for _, c := range []struct{ name, events, want string }{
		{"one person", "a1 a2 a3 end a4", "a1 a2 a3 a4"},
		{"after a sweep", "a1 a2 a3 a4 b1", "a1 a2 b1 a3 a4"},
		{"two sweeps", "a1 a2 a3 a4 a5 b1 b2 b3", "a1 a2 b1 a3 b2 a4 b3 a5"},
		{"an idle person saves no turns", "a1 a2 a3 a4 a5 end end b1 b2", "a1 a2 a3 a4 b1 a5 b2"},
		{"a cancelled sweep costs no turns", "b1 b2 b3 b4 a1 a2 a3 -a3 -a2 -a1 a4", "b1 b2 a4 b3 b4"},
		{"a priority comes first", "a1 a2 b1 a3:priority=1", "a1 a3 a2 b1"},
		{"a job that never fits", "x1:min=2,max=2 a1 a2 b1 end c1 end b2 end c2", "a1 b1 c1 a2 b2 c2"},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld(t)
			var order []string
			play := func(line string) { w.runLine(line); w.scheduleUntilQuiet() }
			endRunning := func() bool {
				j := w.s.View().GangOf("w1")
				if j == nil || state.Ended(j) {
					return false
				}
				order = append(order, j.Id)
				play(fmt.Sprintf("commit %s step=100 final=yes", j.Id))
				return true
			}
			play("worker w1")
			for event := range strings.FieldsSeq(c.events) {
				name, options, _ := strings.Cut(event, ":")
				if cancelled, ok := strings.CutPrefix(name, "-"); ok {
					play("control " + cancelled + " cancel")
				} else if name == "end" {
					endRunning()
				} else {
					play(fmt.Sprintf("submit %s by=%.1[1]s max=1 %s", name, strings.ReplaceAll(options, ",", " ")))
				}
			}
			for endRunning() {
			}
			if !slices.Equal(order, strings.Fields(c.want)) {
				t.Errorf("order %v, want %s", order, c.want)
			}
		})
	}
}
