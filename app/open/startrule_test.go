package open

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/job"
)

// startCase is a job of 100 steps. Its store has the steps 20 and 10 of a run that began at step 0.
type startCase struct {
	situation
	spec job.Spec
}

// editJob changes the submitted job and the stored one alike.
func (c *startCase) editJob(edit func(*job.What)) {
	edit(&c.spec.What)
	for i := range c.stored {
		c.stored[i].what, c.stored[i].digest = c.spec.What, c.spec.What.Digest()
	}
}

func (c *startCase) setOrigins(o checkpoints.Origin) {
	for i := range c.stored {
		c.stored[i].origin = new(o)
	}
}

// TestStartTable has the rows of docs/reference/runs.md.
func TestStartTable(t *testing.T) {
	type edits = []func(*startCase)
	old, other := checkpoints.Source{URL: "/base/old", State: "01"}, checkpoints.Source{URL: "/base/new", State: "02"}
	var (
		empty   = func(c *startCase) { c.stored = nil }
		sameDir = func(c *startCase) { c.Attempt = &Attempt{Dir: "run", Run: 1} }
		sameKey = func(c *startCase) { c.Key, c.stored[0].origin.Key = "k", "k" }
		asFork  = func(c *startCase) { c.Resume, c.ResumeName, c.Fork, c.resumed = "/base", "base", true, old }
		ofFork  = func(c *startCase) { c.setOrigins(checkpoints.Origin{Run: 1, Resume: "base", Fork: true, Source: old}) }
		renamed = func(c *startCase) { c.ResumeName = "copy" }
		movedOn = func(c *startCase) { c.resumed, c.started = other, other }
		gone    = func(c *startCase) { c.resumed, c.started = checkpoints.Source{}, checkpoints.Source{} }
		ended   = func(c *startCase) { c.stored[0].step, c.stored[0].origin.End = 100, &checkpoints.End{Complete: true} }
		legacy  = func(c *startCase) { c.stored[0].origin, c.stored[1].origin = nil, nil }
		ruined  = func(c *startCase) { c.stored[0].damaged, c.stored[1].damaged = true, true }
		stopAt5 = func(c *startCase) { c.spec.How.StopAt = 5 }
		newRows = func(c *startCase) { c.spec.What.Program.DataSample = "64:aa 256:cc" }
		newEnv  = func(c *startCase) { c.spec.What.Program.Packages = "numpy==2" }
		small   = func(c *startCase) { c.editJob(func(w *job.What) { w.Program.Examples = 256 }) }
		tuned   = func(c *startCase) {
			c.editJob(func(w *job.What) { w.Start = job.Start{From: old.URL, State: old.State} })
			c.StartName, c.started = "base", old
		}
		sampled = func(c *startCase) {
			c.editJob(func(w *job.What) {
				w.Data, w.Program = "", job.Program{File: "train.py", Examples: 1000, DataSample: "64:aa 256:bb", Files: "aa net.py\n"}
			})
		}
	)
	for _, row := range []struct {
		name                  string
		edits                 edits
		want, reason, warning string
	}{
		{"no checkpoint", edits{empty}, "run 1 from its origin", "", ""},
		{"no checkpoint of a fork", edits{empty, asFork}, "run 1 from its origin", "", ""},
		{"no checkpoint, same directory", edits{empty, sameDir}, "run 1 from its origin", "begins again", ""},
		{"same job", nil, "run 1 at 20", "continues", ""},
		{"same fork", edits{ofFork, asFork}, "run 1 at 20", "continues", ""},
		{"same source under another name", edits{ofFork, asFork, renamed}, "run 1 at 20", "continues", ""},
		{"same start-from", edits{tuned}, "run 1 at 20", "continues", ""},
		{"unfinished program", edits{sampled}, "run 1 at 20", "only by a sample", ""},
		{"newest is damaged", edits{func(c *startCase) { c.stored[0].damaged = true }}, "run 1 at 10", "continues", ""},
		{"newest origin is damaged", edits{func(c *startCase) { c.stored[0].origin = nil }}, "run 1 at 10", "continues", ""},
		{"all are damaged", edits{ruined}, "run 2 from its origin", "no intact checkpoint", ""},
		{"all are damaged, same directory", edits{ruined, sameDir}, "refused", "", ""},
		{"source has changed", edits{ofFork, asFork, movedOn}, "run 1 at 20", "continues", "/base/new (state digest 02), but the run began with /base/old"},
		{"source is gone", edits{ofFork, asFork, gone}, "run 1 at 20", "continues", "--resume base is gone"},
		{"start-from has changed", edits{tuned, movedOn}, "run 1 at 20", "continues", "--start-from base now stands for /base/new"},
		{"finished", edits{ended}, "run 1 at 100", "recorded", ""},
		{"finished, and the source has changed", edits{ofFork, asFork, ended, movedOn}, "run 2 from its origin", "has changed since", ""},
		{"finished, and start-from has changed", edits{tuned, ended, movedOn}, "run 2 from its origin", "has changed since", ""},
		{"finished, changed, same directory", edits{ofFork, asFork, ended, movedOn, sameDir}, "refused", "", ""},
		{"finished, changed, same key", edits{tuned, ended, movedOn, sameKey}, "run 2 from its origin", "has changed since", ""},
		{"finished, and the source is now the result", edits{ofFork, asFork, ended, sameDir, func(c *startCase) {
			c.stored[0].url, c.resumed = "/store/result", checkpoints.Source{URL: "/published/result", State: "03"}
		}}, "run 1 at 100", "recorded", "now stands for"},
		{"finished, and the source is gone", edits{ofFork, asFork, ended, gone}, "run 1 at 100", "recorded", "is gone"},
		{"finished, all examples compared", edits{sampled, small, ended}, "run 2 from its origin", "only by a sample", ""},
		{"finished and sampled", edits{sampled, ended}, "run 2 from its origin", "only by a sample", ""},
		{"finished and sampled, same directory", edits{sampled, ended, sameDir}, "run 1 at 100", "only by a sample", ""},
		{"finished and sampled, same key", edits{sampled, ended, sameKey}, "run 1 at 100", "only by a sample", ""},
		{"the directory has begun a later run", edits{ended, sameDir, func(c *startCase) { c.Attempt.Run = 2 }}, "run 2 from its origin", "a new run", ""},
		{"fork into a plain run", edits{asFork}, "run 2 from its origin", "began at step 0", ""},
		{"plain run into a fork", edits{ofFork}, "run 2 from its origin", "as a fork of base", ""},
		{"fork of another source", edits{ofFork, asFork, renamed, movedOn}, "run 2 from its origin", "as a fork of base", ""},
		{"a later run has another origin", edits{func(c *startCase) { c.stored[0].origin = &checkpoints.Origin{Run: 2, Resume: "x"} }}, "run 1 at 10", "continues", ""},
		{"other examples", edits{sampled, newRows}, "run 2 from its origin", "the program's examples", ""},
		{"other examples, same directory", edits{sampled, newRows, sameDir}, "refused", "", ""},
		{"other packages", edits{sampled, newEnv}, "run 2 from its origin", "packages", ""},
		{"other packages, same directory", edits{sampled, newEnv, sameDir}, "run 1 at 20", "continues", ""},
		// CheckStore refuses the next two afterwards.
		{"another module", edits{sampled, func(c *startCase) { c.spec.What.Program.Files = "bb net.py\n" }}, "run 2 from its origin", "net.py", ""},
		{"another job", edits{func(c *startCase) { c.spec.What.Seed++ }}, "run 2 from its origin", "what.seed", ""},
		{"no origin", edits{legacy}, "run 2 from its origin", "does not record", ""},
		{"no origin, same directory", edits{legacy, sameDir}, "run 1 at 20", "continues", ""},
		{"no origin, fork in its directory", edits{legacy, sameDir, asFork}, "run 1 at 20", "continues", "unnoticed"},
		{"no origin, start-from", edits{legacy, tuned}, "run 1 at 20", "continues", ""},
		{"listing is denied", edits{empty, func(c *startCase) { c.denied = checkpoints.ErrDenied }}, "run 1 from its origin", "may not be searched", ""},
		{"names a checkpoint of its store", edits{func(c *startCase) { c.Resume, c.namesStore = "/store/10", true }}, "run 2 from its origin", "", ""},
		{"stops before the newest", edits{stopAt5}, "run 1 from its origin", "stops at step 5", ""},
		{"stops before the newest, same directory", edits{stopAt5, sameDir}, "refused", "", ""},
		{"from scratch", edits{sameDir, func(c *startCase) { c.FromScratch = true }}, "run 2 from its origin", "--from-scratch", ""},
	} {
		t.Run(row.name, func(t *testing.T) {
			c := &startCase{situation: situation{stored: []storedCheckpoint{{step: 20}, {step: 10}}}}
			c.editJob(func(w *job.What) { w.Data, w.Steps = "/data", 100 })
			c.setOrigins(checkpoints.Origin{Run: 1})
			for _, edit := range row.edits {
				edit(c)
			}
			c.next = 1
			for i := range c.stored {
				stored := &c.stored[i]
				c.next = max(c.next, stored.origin.RunNumber()+1)
				stored.ofAttempt = c.Key != "" || c.Attempt != nil && c.Attempt.Run == stored.origin.RunNumber()
			}
			v := decideStart(c.spec, &c.situation)
			got := fmt.Sprintf("run %d from its origin", v.run)
			if v.conflicts {
				got = "refused"
			} else if v.from != nil {
				got = fmt.Sprintf("run %d at %d", v.run, v.from.step)
			}
			says := func(text, part string) bool { return strings.Contains(text, part) && (part != "" || text == "") }
			if got != row.want || !says(v.reason, row.reason) || !says(strings.Join(v.warnings, "\n"), row.warning) {
				t.Errorf("%s, %q, %q; want %s, %q, %q", got, v.reason, v.warnings, row.want, row.reason, row.warning)
			}
		})
	}
}
