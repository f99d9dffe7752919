package local

import (
	"bufio"
	"encoding/json"
	"io"
	"testing"

	"github.com/ringleader-dev/ringleader/worker"
)

// TestSupervise: a worker reports its steps, reports the orders that it has executed, and stops
// when the parent orders so.
func TestSupervise(t *testing.T) {
	orders, parent := io.Pipe()
	events, out := io.Pipe()
	s, ctx := Supervise(t.Context(), orders, out, func(order, argument string) bool { return order == "known" && argument == "1 2" })
	lines := bufio.NewScanner(events)
	nextEvent := func() (e Event) {
		t.Helper()
		if !lines.Scan() {
			t.Fatal("no event")
		}
		noError(t, json.Unmarshal(lines.Bytes(), &e))
		return e
	}
	go s.Completed(t.Context(), worker.StepReport{Step: 3, Loss: .5, Users: 4})
	if e := nextEvent(); e != (Event{Name: "step", Step: 3, Loss: .5, Users: 4}) {
		t.Errorf("event %+v", e)
	}
	go func() { _, _ = io.WriteString(parent, "unknown 1 2\nknown 1 2\nstop\n") }()
	if e := nextEvent(); e != (Event{Name: "known"}) {
		t.Errorf("event %+v, want the order that was executed", e)
	}
	<-ctx.Done()
	noError(t, parent.Close())
}
