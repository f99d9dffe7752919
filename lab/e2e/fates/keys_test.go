package fates

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/internal/identity/identitytest"
)

// useKeyFile starts the coordinator and the client again, with the keys of a file.
func (c *cluster) useKeyFile(path string, lines ...identity.Secret) {
	c.Helper()
	writeKeys(c, path, lines...)
	var err error
	if c.keys, err = identity.Open(path, nil); err != nil {
		c.Fatal(err)
	}
	if err := c.tool.Close(); err != nil {
		c.Fatal(err)
	}
	c.replaceCoordinators()
	c.tool = c.newClient("tool", identitytest.Admin(c, c.keys))
}

// writeKeys puts a new file in the place of the old one.
func writeKeys(t testing.TB, path string, lines ...identity.Secret) {
	t.Helper()
	text := ""
	for _, l := range lines {
		text += string(l) + "\n"
	}
	if err := errors.Join(os.WriteFile(path+".new", []byte(text), 0o600), os.Rename(path+".new", path)); err != nil {
		t.Fatal(err)
	}
}

// TestNewClusterKeyStopsNoJob changes the cluster key while a job trains: the new key is added,
// becomes the first, and the old one is removed. Connections that were made with the old key then
// end.
func TestNewClusterKeyStopsNoJob(t *testing.T) {
	want := undisturbedDigest(t)
	testCluster(t, func(c *cluster) {
		before, after := identity.NewClusterKey(), identity.NewClusterKey()
		path := filepath.Join(c.TempDir(), "token")
		c.useKeyFile(path, before)
		ws := c.startWorkers([]string{"w0", "w1"}, 2, 4, 6)
		j := c.submitJob(2)
		for _, change := range []struct {
			step  int64
			lines []identity.Secret
		}{{2, []identity.Secret{before, after}}, {4, []identity.Secret{after, before}}, {6, []identity.Secret{after}}} {
			c.waitAtStep(ringleader.Step(change.step), ws...)
			writeKeys(c, path, change.lines...)
			<-time.After(10 * time.Second) // processes look at the file every 5 s
			c.resumeFrom(ringleader.Step(change.step), ws...)
		}
		if _, got := c.waitForSuccess(j); got != want {
			t.Errorf("state digest %s, undisturbed %s", got, want)
		}
		for _, w := range ws {
			select {
			case err := <-w.ended:
				t.Errorf("%s has ended: %v", w.name, err)
			default:
			}
		}
	})
}
