package recovery

import (
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/cluster/local"
)

func TestCheckOptions(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(*Options)
		ok     bool
	}{
		{"defaults", func(*Options) {}, true},
		{"all", func(o *Options) { o.Fault = "all" }, true},
		{"unknown fault", func(o *Options) { o.Fault = "burn" }, false},
		{"no trials", func(o *Options) { o.Trials = 0 }, false},
		{"one worker", func(o *Options) { o.Workers = 1 }, false},
		{"two coordinators", func(o *Options) { o.Coordinators = 2 }, false},
		{"no coordinator can replace the leader", func(o *Options) { o.Fault, o.Coordinators = "leader", 1 }, false},
	} {
		o := Options{Fault: "kill", Trials: 5, Workers: 2, Coordinators: 3}
		c.change(&o)
		if err := o.Check(); (err == nil) != c.ok {
			t.Errorf("%s: %v, want ok %v", c.name, err, c.ok)
		}
	}
}

// TestDivideTime: the parts of a fault begin with the fault, and those of a planned change with the
// last step of the old generation.
func TestDivideTime(t *testing.T) {
	began := time.Now()
	at := func(seconds float64) time.Time { return began.Add(time.Duration(seconds * float64(time.Second))) }
	for fault, want := range map[string]trial{
		"kill":  {7 * time.Second, Parts{Detection: 1, Decision: 1, Transfer: 2, Redone: 3}},
		"drain": {5 * time.Second, Parts{Detection: .5, Decision: 1, Transfer: 2, Redone: 3}},
	} {
		w := regroupWatch{bench: &bench{fault: fault}, before: 4, faultAt: at(0), lastStep: at(-1), longest: 5 * time.Second}
		for _, m := range []local.Message{
			{At: at(.5), Event: local.Event{Name: "step", Generation: 4}},
			{At: at(.75), Event: local.Event{Name: "left"}},
			{At: at(1), Event: local.Event{Name: "left"}}, // the last member counts
			{At: at(2), Event: local.Event{Name: "assigned"}},
			{At: at(4), Event: local.Event{Name: "joined"}},
			{At: at(6), Event: local.Event{Name: "step", Generation: 5}},
		} {
			w.recordTime(m)
		}
		if got := w.divideTime(at(7)); got != want {
			t.Errorf("%s: %+v, want %+v", fault, got, want)
		}
	}
}

func TestTrialOutlastsTheWaitForAHolder(t *testing.T) {
	for wait, set := range map[time.Duration][]string{time.Minute: nil, 5 * time.Minute: {"how.deadlines.holder=5m"}} {
		spec, _, err := makeJob(t.Context(), open.Opener{}, Options{Workers: 2, Set: set}, t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		if limit := (&bench{spec: spec}).regroupLimit(); limit <= wait {
			t.Errorf("a trial ends after %v, but the leader may wait for %v", limit, wait)
		}
	}
}

func TestProgressFollowsAReturnToACheckpoint(t *testing.T) {
	var b bench
	for _, event := range []local.Event{
		{Name: "step", Generation: 1, Step: 40},
		{Name: "step", Generation: 2, Step: 1},
		{Name: "step", Generation: 2, Step: 2},
		{Name: "step", Generation: 2, Step: 1},  // of a slower member
		{Name: "step", Generation: 1, Step: 41}, // of a member that had hung
	} {
		b.recordProgress(local.Message{Event: event})
	}
	if b.completed != 2 {
		t.Errorf("the job is at step %d, want 2", b.completed)
	}
}
