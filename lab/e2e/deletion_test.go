package e2e

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// TestDeleteTrainedJobs deletes all that real workers have written for a sweep, and nothing of
// another job. The usage stays.
func TestDeleteTrainedJobs(t *testing.T) {
	slowtest.Mark(t)
	for name, newStores := range map[string]func(*testing.T) string{
		"folder": func(t *testing.T) string { return filepath.Join(t.TempDir(), "stores") },
		"S3":     func(t *testing.T) string { startBucket(t); return "s3://bucket/stores" },
	} {
		t.Run(name, func(t *testing.T) {
			stores := newStores(t)
			s := sweeper{startCoordinator(t, "--stores", stores), writeJob(t, 4)}
			s.startWorker("w", "cpu")
			s.run("job", "submit", s.job, "--key", "tune", "--sweep", "what.seed=1,2", "--wait")
			other := strings.TrimSpace(s.run("job", "submit", s.job, "--wait"))
			store, err := open.Stores{Getenv: os.Getenv}.OpenStore(t.Context(), stores)
			noError(t, err)
			defer store.Close()
			countFiles := func() (n int) { // outside of the other store, whose log may still come
				files, err := store.List(t.Context(), "")
				noError(t, err)
				return len(slices.DeleteFunc(files, func(f checkpoints.Info) bool { return strings.HasPrefix(f.Name, other+"/") }))
			}
			before, usage := countFiles(), s.run("usage", "--json")
			if out := s.run("job", "delete", "--sweep", "tune", "--dry-run"); strings.Count(out, "would remove store") != 2 || countFiles() < max(before, 2) {
				t.Errorf("a dry run leaves %d of %d files, and says:\n%s", countFiles(), before, out)
			}
			s.run("job", "delete", "--sweep", "tune")
			if left := countFiles(); left > 0 || len(s.listStates()) != 1 {
				t.Errorf("%d files of the sweep and the jobs %q are left; want only job %s", left, s.listStates(), other)
			}
			mustRun(t, "checkpoint", "verify", stores+"/"+other)
			var hours []api.Usage
			noError(t, json.Unmarshal([]byte(usage), &hours))
			if now := s.run("usage", "--json"); now != usage || len(hours) == 0 || hours[0].DeviceHours <= 0 {
				t.Errorf("usage %s, before the deletion %s", now, usage)
			}
		})
	}
}
