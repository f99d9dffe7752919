package releases

import (
	"bytes"
	"context"
	"encoding/json"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/ringleader-dev/ringleader/cluster"
	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// slowValidation follows validated.py. Its validation of step 12 lasts while a file exists.
const slowValidation = `
import os, pathlib, time
quick = evaluate

def evaluate(params, config, step):
    hold = pathlib.Path(os.environ["HOLD"])
    while step == 12 and hold.exists():
        with open(hold, "a") as file:
            print(os.environ["NAME"], file=file)
        time.sleep(0.2)
    return quick(params, config, step)
`

// TestSignalInAMixedValidation: a gang of today's worker and one of version 0.6 gets SIGTERM
// in a validation. The step is stored, and the job ends as an undisturbed one of the release does.
// The coordinator is of either version.
func TestSignalInAMixedValidation(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	if os.Getenv("RINGLEADER_RELEASED") == "" {
		t.Skip("RINGLEADER_RELEASED does not name a build of the last release; make test-releases sets it")
	}
	release := buildRelease(t, version06)
	for _, leads := range []string{"today", "old"} {
		t.Run(leads+" leads", func(t *testing.T) {
			old := newSite(t, release, t.TempDir(), pythontest.NumPy(t))
			today := newSite(t, buildToday(t), old.dir, pythontest.NumPy(t))
			sites, hold := map[string]*site{"today": today, "old": old}, filepath.Join(t.TempDir(), "hold")
			old.copyPrograms()
			old.writeFile("validated.py", old.readFile("validated.py")+slowValidation)
			old.writeFile("job.yaml", validatedJob)
			old.writeFile("token", old.runCommand("token new"))
			leader := sites[leads]
			leader.environment = append(leader.environment, "HOLD="+hold)
			leader.startCoordinator()
			old.environment, today.environment = leader.environment, leader.environment
			old.runCommand("local job.yaml --lanes 1 --dir calm")

			noError(t, os.WriteFile(hold, nil, 0o666))
			old.runCommand("job submit job.yaml --key both --set how.workers.min=2 --set how.checkpoint.every=0")
			var stops []func()
			for name, s := range sites {
				stops = append(stops, s.startDrainableWorker(name))
			}
			noError(t, cluster.Poll(t.Context(), limit, "both validate", func(context.Context) (bool, error) {
				names, err := os.ReadFile(hold)
				return bytes.Contains(names, []byte("old")) && bytes.Contains(names, []byte("today")), err
			}))
			for _, signal := range stops {
				signal()
			}
			noError(t, cluster.Poll(t.Context(), limit, "the workers have left", func(context.Context) (bool, error) {
				var j struct{ State string }
				err := json.Unmarshal([]byte(today.runCommand("job show both --json")), &j)
				return j.State == "queued", err
			}))
			if shown := today.runCommand("job show both"); !strings.Contains(shown, "stored at step 12") {
				t.Errorf("step 12 is not stored:\n%s", shown)
			}

			noError(t, os.Remove(hold))
			today.runCommand("job set both how.workers.min=1")
			today.startWorker("")
			today.checkDigest(today.awaitEnd("both", "succeeded"), old.runCommand("checkpoint digest calm"))
			today.checkDigest("both/step-best", old.runCommand("checkpoint digest calm/step-best"))
			// Today's worker alone reports its last step twice: before and after the validation.
			old.runCommand("job submit job.yaml --wait --set what.steps=8")
		})
	}
}

// startDrainableWorker starts a worker, and returns a function that sends it SIGTERM.
func (s *site) startDrainableWorker(name string) (signal func()) {
	s.Helper()
	me, err := user.Current()
	noError(s.T, err)
	cmd := s.newCommand(s.Context(), "worker --lanes 1 --allow-programs --sandbox off --program-user "+me.Username+" --dir "+name)
	cmd.Env = slices.Concat(cmd.Env, []string{"NAME=" + name})
	noError(s.T, cmd.Start())
	s.Cleanup(func() { _ = cmd.Wait() }) // the end of the test kills it
	return func() { noError(s.T, cmd.Process.Signal(syscall.SIGTERM)) }
}
