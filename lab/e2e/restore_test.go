package e2e

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// TestRestoredJobGoesOnFromItsStore restores a backup that knows no checkpoint of a finished job.
// The job must not train again.
func TestRestoredJobGoesOnFromItsStore(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	k := startKeeper(t, t.TempDir())
	r := k.newRun()
	id := k.submitRun(r)
	k.backUp()
	k.startWorker("w", "cpu")
	k.run("job", "watch", id)
	want := mustRun(t, "checkpoint", "digest", r.store)
	k.restore()
	k.run("job", "watch", id)
	var j api.Job
	noError(t, json.Unmarshal([]byte(k.run("job", "show", id, "--json")), &j))
	if first := j.Generations[len(j.Generations)-1].FirstStep; j.State != "succeeded" || first != 4 ||
		!slices.ContainsFunc(j.Events, func(e api.Event) bool { return strings.Contains(e.Text, "after the backup") }) {
		t.Errorf("the job has %s, and went on from step %d; want 4, with a note:\n%s", j.State, first, k.run("job", "show", id))
	}
	if got := mustRun(t, "checkpoint", "digest", r.store); got != want {
		t.Errorf("digest %s; want %s", got, want)
	}
}

// TestStoreResumesWithoutItsSource deletes the job whose weights another one began with. That one
// goes on to the same bits, whether or not the command still names the source.
func TestStoreResumesWithoutItsSource(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	k := startKeeper(t, t.TempDir())
	k.startWorker("w", "cpu")
	submit := func(flags ...string) (store string) {
		return k.stores + "/" + k.run(append([]string{"job", "submit", k.file, "--wait"}, flags...)...)
	}
	source := submit("--key", "source")
	want := mustRun(t, "checkpoint", "digest", submit("--start-from", source))
	half := submit("--start-from", source, "--set", "how.stop_at=2")
	k.run("job", "delete", "source")
	if k.hasCheckpoint(source) {
		t.Fatal("the source has stayed")
	}
	// A job with a source has a lower default rate.
	started, _, err := open.ReadJob(k.file, []string{"what.start.from=" + source})
	noError(t, err)
	rate := fmt.Sprint("--set=what.optimizer.lr=", started.What.Optimizer.LR)
	for _, flags := range [][]string{{"--resume", half, rate}, {"--resume", half, "--start-from", source}} {
		local, _ := runLocal(t, k.file, flags...)
		for _, run := range []string{local, submit(flags...)} {
			if got := mustRun(t, "checkpoint", "digest", run); got != want {
				t.Errorf("%s, with %q: digest %s; want %s", run, flags, got, want)
			}
		}
	}
}
