package schedule

import (
	"testing"

	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// TestObstacleOfAnEarlierJob: only the spec has the precision of a job of version 0.7.
func TestObstacleOfAnEarlierJob(t *testing.T) {
	for precision, want := range map[string]string{"float32": "", "bfloat16": "attention"} {
		spec, err := job.Parse([]byte("what: {data: /data, steps: 1, precision: "+precision+"}"), "/")
		if err != nil {
			t.Fatal(err)
		}
		text, err := job.Canonical(spec)
		c := claim{Job: &logpb.Job{Spec: text, Demand: &logpb.Demand{}}}
		if got := c.findObstacle(ability{Limits: Limits{BFloat16: "attention"}}); got != want || err != nil {
			t.Errorf("%s: obstacle %q, want %q (%v)", precision, got, want, err)
		}
	}
}

func TestNewSettingNeedsAWorkerThatKnowsIt(t *testing.T) {
	for i := range 8 {
		c := claim{Job: &logpb.Job{Demand: &logpb.Demand{Needs09: []string{"", "how.update: device"}[i&1], Program: i&2 != 0}}}
		w := Worker{Attached: true, Knows09: i&4 != 0}
		if got := c.findObstacle(w.ability()); (got != "") != (c.Demand.Needs09 != "" && !w.Knows09) {
			t.Errorf("job %v, worker knows 0.9 %t: obstacle %q", c.Demand, w.Knows09, got)
		}
	}
}

func TestHostNeedsAWorkerThatKnowsIt(t *testing.T) {
	c := claim{Job: &logpb.Job{Demand: &logpb.Demand{Needs011: "what.program.host: portable", Program: true}}}
	for _, w := range []Worker{{Knows09: true}, {Knows09: true, Knows011: true}} {
		if got := c.findObstacle(w.ability()); (got == "") != w.Knows011 {
			t.Errorf("worker knows 0.11 %t: obstacle %q", w.Knows011, got)
		}
	}
}
