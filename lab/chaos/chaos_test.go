package chaos

import (
	"os"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/cluster/local"
)

// TestCountFaults: a fault without a target is not counted as an injected fault.
func TestCountFaults(t *testing.T) {
	c := &chaos{report: &Report{ByKind: map[string]int{}}}
	r := &RoundReport{Schedule: Schedule{Faults: []string{"kill:worker:1@4", "kill:worker:0@5", "cut:leader@6:1s", "flip:worker:2@7", "kill:s3@8:1s"}}}
	c.countFaults(r, &local.Report{Faults: []*local.FaultCost{{Fault: "kill:worker:1@4"}, {Fault: "cut:leader@6:1s"}, {Fault: "flip:worker:2@7", Missed: "why"}, {Fault: "kill:s3@8:1s"}}})
	if c.report.Faults != 3 || c.report.Missed != 2 || c.report.ByKind["kill:worker"] != 1 || c.report.ByKind["kill:s3"] != 1 || c.report.ByKind["cut:leader"] != 1 || strings.Join(r.Missed, " ") != "kill:worker:0@5 flip:worker:2@7" {
		t.Errorf("%+v, missed %v", c.report, r.Missed)
	}
}

// TestHandles: an additional open file, pipe or goroutine is found.
func TestHandles(t *testing.T) {
	before, err := countHandles()
	noError(t, err)
	before["goroutine"] = 1 // goroutines of earlier tests may end in the meantime
	file, err := os.Open("chaos_test.go")
	noError(t, err)
	r, w, err := os.Pipe()
	noError(t, err)
	quit, ended := make(chan struct{}), make(chan struct{})
	go func() { <-quit; close(ended) }()
	now, err := countHandles()
	noError(t, err)
	more := strings.Join(now.subtractHandles(before), "; ")
	for _, want := range []string{"/chaos_test.go", "more: goroutine", "2 more: pipe"} {
		if !strings.Contains(more, want) {
			t.Errorf("more handles: %q, want %q", more, want)
		}
	}
	close(quit)
	<-ended
	for _, f := range []*os.File{file, r, w} {
		noError(t, f.Close())
	}
}
