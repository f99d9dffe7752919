package schedule

import (
	"slices"
	"testing"

	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// A job needs three machines, and one probe fails.
func TestRingInOneDirection(t *testing.T) {
	for _, c := range []struct {
		from, to, why string
		want          []string
	}{
		{"b", "a", "dial tcp 10.0.0.1:1: connect: permission denied", []string{"a", "b", "c"}},
		{"a", "b", "no connection within 5s", []string{"c", "b", "a"}},
		{"b", "a", "small packets pass, but not 16 KiB", nil},
	} {
		m := newDay(0, false)
		for _, id := range []string{"a", "b", "c"} {
			m.startWorker(&simWorker{Worker: &logpb.Worker{Id: id, Device: "cpu", NumericsClass: "k", Address: id + ":1"}})
		}
		job := m.submit(&logpb.Demand{MinWorkers: 3, MaxWorkers: 3}, &simJob{})
		m.v.State = m.s.View()
		number, peers := m.paths.BeginProbes(m.now, job, Decide(m.now, m.v, DefaultPolicy()).Probes[job])
		m.paths.RecordAnswer(m.v.State, job, c.from, number, map[string]string{c.to: c.why})
		for id := range peers {
			m.paths.RecordAnswer(m.v.State, job, id, number, map[string]string{"a": "", "b": "", "c": ""})
		}
		for _, command := range Decide(m.now, m.v, DefaultPolicy()).Commands {
			m.apply(command)
		}
		if got := listIDs(state.Current(m.s.View().Job(job))); !slices.Equal(got, c.want) {
			t.Errorf("%s to %s: %s: the ring is %v; want %v", c.from, c.to, c.why, got, c.want)
		}
	}
}
