package open

import (
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/job"
)

func TestAProgramKeepsItsCorrections(t *testing.T) {
	fresh := job.Program{Source: "text", Config: `{"rate":1}`}
	earlier := []job.What{{Program: job.Program{Source: fresh.Source, Config: fresh.Config, Corrections: job.SetupSeed}}}
	retuned := job.Program{Source: fresh.Source, Config: `{"rate":2}`}
	for name, c := range map[string]struct {
		history  History
		program  job.Program
		expected job.Corrections
	}{
		"a new run":             {History{}, fresh, job.AllCorrections},
		"an opened job":         {History{}, job.Program{Numerics: "python"}, ""},
		"a continued run":       {History{Predecessors: earlier}, fresh, job.SetupSeed},
		"an edited file":        {History{Predecessors: earlier}, job.Program{Source: "edited", Config: fresh.Config}, job.AllCorrections},
		"other settings":        {History{Predecessors: earlier}, retuned, job.AllCorrections},
		"a fork that is tuning": {History{Predecessors: earlier, Forks: true}, retuned, job.SetupSeed},
	} {
		chosen, err := c.history.ChooseCorrections(t.Context(), Stores{}, c.program)
		noError(t, err)
		if chosen != c.expected {
			t.Errorf("%s: corrections %q, expected %q", name, chosen, c.expected)
		}
	}
}

func TestAnEditedForkSplitsLikeItsSource(t *testing.T) {
	others := job.AllCorrections.Without(job.SetupSeed)
	for recorded, expected := range map[job.Corrections]job.Corrections{
		"": others, job.EvaluatedAnnotations: others, job.SetupSeed: job.AllCorrections,
	} {
		spec, err := job.Parse([]byte("what: {program: {file: train.py, source: first}, steps: 4}"), "/programs")
		noError(t, err)
		spec.What.DataDigest = strings.Repeat("0", 64)
		spec.What.Program.Corrections = recorded
		text, err := job.Canonical(spec)
		noError(t, err)
		source := t.TempDir()
		store, err := opener.Stores.OpenStore(t.Context(), source)
		noError(t, err)
		defer store.Close()
		params := []checkpoints.Tensor{{Name: "a", Shape: []int{1}, Data: []float32{1}}}
		_, err = checkpoints.Write(t.Context(), store, "", checkpoints.Start(spec.What.Digest(), params), text, checkpoints.Manifest{})
		noError(t, err)

		forking := History{Resumed: source, Forks: true}
		chosen, err := forking.ChooseCorrections(t.Context(), opener.Stores, job.Program{Source: "edited"}, source)
		if err != nil || chosen != expected {
			t.Errorf("a source with %q gives %q, expected %q (%v)", recorded, chosen, expected, err)
		}
	}
}
