package coordinator

import (
	"testing"

	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// TestRepeatSample: a submission repeats a job whose sample of the same data has another length.
func TestRepeatSample(t *testing.T) {
	spec, err := job.Parse([]byte("what: {program: {file: train.py, source: x}, steps: 1}"), "")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ old, own, want string }{
		{"", "64:a 256:b", ""},
		{"64:a", "64:a 256:b", "64:a"},
		{"64:a 256:b", "64:a", "64:a 256:b"},
		{"64:a 256:c", "64:a 256:b", "64:a 256:b"},
	} {
		spec.What.Program.DataSample = c.old
		text, err := job.Canonical(spec)
		if err != nil {
			t.Fatal(err)
		}
		spec.What.Program.DataSample = c.own
		if got := repeatSample(spec, &logpb.Job{Spec: text}); got != c.want {
			t.Errorf("%q after %q: compared as %q, want %q", c.own, c.old, got, c.want)
		}
	}
}
