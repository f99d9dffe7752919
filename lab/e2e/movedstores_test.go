package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/curves"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// TestDeletionsAfterAMove copies the stores as a tool for S3 does, with new times and no links.
// Pruning then spares the model of a link. Deleting jobs spares the run that has continued one, and
// leaves nothing of another.
func TestDeletionsAfterAMove(t *testing.T) {
	slowtest.Mark(t)
	for kind, newPlace := range map[string]func(*testing.T) string{
		"folder": func(t *testing.T) string { return filepath.Join(t.TempDir(), "new") },
		"S3":     func(t *testing.T) string { startBucket(t); return "s3://bucket/new" },
	} {
		t.Run(kind, func(t *testing.T) {
			from, to := filepath.Join(t.TempDir(), "old"), newPlace(t)
			k := startKeeper(t, from)
			w := k.startWorker("w", "cpu")
			submit := func(store string, flags ...string) string {
				return k.run(append([]string{"job", "submit", k.file, "--wait", "--set", "how.store=" + from + "/" + store}, flags...)...)
			}
			half, plain := submit("half", "--set", "how.stop_at=2"), submit("plain", "--set", "what.seed=7")
			runLocal(t, k.file, "--workers", "1", "--resume", from+"/half", "--set", "how.store="+from+"/half")
			for _, source := range []string{"half", "plain"} {
				submit("nightly", "--start-from", from+"/"+source)
				if found, _ := filepath.Glob(from + "/nightly/step-00000004-*"); len(found) == 1 {
					noError(t, os.Symlink(filepath.Base(found[0]), from+"/nightly/production"))
				}
			}
			served, err := os.Readlink(from + "/nightly/production")
			noError(t, err)
			noError(t, w.cmd.Process.Signal(syscall.SIGTERM)) // it stores its last lines
			w.waitExit()

			original, copied := openStore(t, from), openStore(t, to)
			files, err := original.List(t.Context(), "")
			noError(t, err)
			for _, f := range slices.Backward(files) {
				content, err := checkpoints.ReadObject(t.Context(), original, f.Name, f.Size)
				noError(t, err)
				noError(t, checkpoints.WriteObject(t.Context(), copied, f.Name, content, false))
			}
			k.stores = to
			k.restartCoordinator()
			k.run("coordinator", "move-stores", from, to, "--yes")

			if out := k.run("checkpoint", "prune", to+"/nightly", "--keep-runs", "1", "--yes"); !strings.Contains(out, "run 1 is kept") {
				t.Errorf("pruning says:\n%s", out)
			}
			mustRun(t, "checkpoint", "verify", to+"/nightly/"+served)
			k.run("job", "delete", half, plain)
			for prefix, want := range map[string]int{"plain/": 0, "half/": countBelow(files, "half/")} {
				left, err := copied.List(t.Context(), prefix)
				if err != nil || len(left) != want {
					t.Errorf("%s has %v, error %v; want %d files", prefix, left, err, want)
				}
			}
		})
	}
}

func countBelow(files []checkpoints.Info, prefix string) int {
	return len(slices.DeleteFunc(slices.Clone(files), func(f checkpoints.Info) bool { return !strings.HasPrefix(f.Name, prefix) }))
}

// TestCheckpointHasItsCurves kills a job's only worker between two checkpoints, long before its
// curves are due.
func TestCheckpointHasItsCurves(t *testing.T) {
	slowtest.Mark(t)
	run, _ := runLocal(t, writeJob(t, 12), "--workers", "1", "--set", "how.checkpoint.every=4", "--fault", "restart:workers@10")
	var compared struct {
		Runs []struct{ Curves []curves.Series }
	}
	noError(t, json.Unmarshal([]byte(mustRun(t, "runs", "compare", run, "--json")), &compared))
	all := compared.Runs[0].Curves
	loss := all[slices.IndexFunc(all, func(s curves.Series) bool { return s.Name == curves.Loss })]
	if got := fmt.Sprint(loss.Steps); got != "[1 2 3 4 5 6 7 8 9 10 11 12]" {
		t.Errorf("the loss has the steps %s", got)
	}
}
