package backends

import (
	"testing"

	"github.com/ringleader-dev/ringleader/job"
)

func TestAProgramKeepsItsCorrections(t *testing.T) {
	fresh := job.Program{Source: "text", Config: `{"rate":1}`}
	earlier := []job.Program{{Source: fresh.Source, Config: fresh.Config, Corrections: job.SetupSeed}}
	retuned := job.Program{Source: fresh.Source, Config: `{"rate":2}`}
	for name, c := range map[string]struct {
		opener   Opener
		program  job.Program
		expected job.Corrections
	}{
		"a new run":             {Opener{}, fresh, job.AllCorrections},
		"an old cluster":        {Opener{Uncorrected: true}, fresh, ""},
		"an opened job":         {Opener{}, job.Program{Numerics: "python"}, ""},
		"a continued run":       {Opener{Predecessors: earlier}, fresh, job.SetupSeed},
		"an edited file":        {Opener{Predecessors: earlier}, job.Program{Source: "edited", Config: fresh.Config}, job.AllCorrections},
		"other settings":        {Opener{Predecessors: earlier}, retuned, job.AllCorrections},
		"a fork that is tuning": {Opener{Predecessors: earlier, Forks: true}, retuned, job.SetupSeed},
	} {
		chosen, err := c.opener.ChooseCorrections(t.Context(), c.program)
		noError(t, err)
		if chosen != c.expected {
			t.Errorf("%s: corrections %q, expected %q", name, chosen, c.expected)
		}
	}
}
