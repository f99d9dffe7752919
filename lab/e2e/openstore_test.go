package e2e

import (
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// TestOpenStoreIsNoted: the history of a job says if all users can read its how.store.
func TestOpenStoreIsNoted(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	l := newLogs(t, tallyOptimizers[1], false)
	l.addDay(0, 4)
	d := startCoordinator(t)
	who, err := user.Current()
	noError(t, err)
	workers := *d
	workers.flags = append(slices.Clone(d.flags), "--allow-programs", "--program-user", who.Username, "--sandbox", "off")
	workers.startWorker("w", "cpu")
	for mode, isNoted := range map[os.FileMode]bool{0o755: true, 0o750: false} {
		outer, err := os.MkdirTemp("/tmp", "stores") // t.TempDir lies in a closed folder
		noError(t, err)
		t.Cleanup(func() { _ = os.RemoveAll(outer) })
		store := filepath.Join(outer, "store")
		noError(t, os.Mkdir(store, 0o700))
		noError(t, os.Chmod(store, 0o755))
		noError(t, os.Chmod(outer, mode))
		if _, shown := d.trainJob(l.job, "how.store="+store); strings.Contains(shown, "can read how.store "+store) != isNoted {
			t.Errorf("in a folder with the mode %v, want a note: %t\n%s", mode, isNoted, shown)
		}
	}
}
