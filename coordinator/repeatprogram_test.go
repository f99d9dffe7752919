package coordinator

import (
	"crypto/sha256"
	"testing"

	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

func TestKeyOfAnArchivedJobWithoutACorrection(t *testing.T) {
	spec, err := job.Parse([]byte("what: {program: {file: train.py}, steps: 4}\nhow: {store: /runs/a}"), "/programs")
	if err != nil {
		t.Fatal(err)
	}
	for _, recorded := range []job.Corrections{job.SetupSeed, job.EvaluatedAnnotations + " " + job.SetupSeed, job.AllCorrections} {
		spec.What.Program.Corrections = recorded
		text, err := job.Canonical(spec)
		if err != nil {
			t.Fatal(err)
		}
		sum := sha256.Sum256(text)
		spec.What.Program.Corrections = job.AllCorrections
		if got := repeatCorrections(spec, &logpb.Job{SpecSha256: sum[:]}); got != recorded {
			t.Errorf("the repeat has the corrections %q, expected %q", got, recorded)
		}
	}
	if got := repeatCorrections(spec, nil); got != job.AllCorrections {
		t.Errorf("a new job has the corrections %q, expected all", got)
	}
}

// TestKeyOfAJobWithOtherVersions repeats jobs that another release has opened, from a machine that
// hashes more examples.
func TestKeyOfAJobWithOtherVersions(t *testing.T) {
	spec, err := job.Parse([]byte("what: {program: {file: train.py}, steps: 4}\nhow: {store: /runs/a}"), "/programs")
	if err != nil {
		t.Fatal(err)
	}
	p := &spec.What.Program
	p.Numerics = "first"
	versions := [][2]int{{0, 0}, {3, job.StreamVersion}, {job.GradientVersion, 0}}
	for _, was := range versions {
		p.GradientVersion, p.StreamVersion, p.DataSample = was[0], was[1], "64:aa"
		text, err := job.Canonical(spec)
		if err != nil {
			t.Fatal(err)
		}
		want, sum := *p, sha256.Sum256(text)
		for _, now := range versions {
			p.GradientVersion, p.StreamVersion, p.DataSample = now[0], now[1], "64:aa 128:bb"
			for name, old := range map[string]*logpb.Job{
				"live":     {Spec: text, Demand: &logpb.Demand{}},
				"archived": {SpecSha256: sum[:], Demand: &logpb.Demand{}},
			} {
				if got := repeatProgram(spec, old); got != want {
					t.Errorf("%s job with the versions %v, repeated with %v: %+v", name, was, now, got)
				}
			}
			if got := repeatProgram(spec, nil); got != *p {
				t.Errorf("a new job with the versions %v becomes %+v", now, got)
			}
		}
	}
}
