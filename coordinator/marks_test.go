package coordinator

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/checkpoints/runstore/kept"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// finishJob lets a job succeed, and writes a checkpoint into its store.
func (c *storesCluster) finishJob(key string) (id, store string) {
	c.t.Helper()
	w := c.startWorker("w-" + key)
	defer w.kill()
	id = c.queueJob(c.ada, key, "", workerRange(1, 1))
	commitCheckpoint(w.waitForAssign(), 100, "aa", true, false, w)
	j := c.waitForState(id, rpcpb.JobState_JOB_STATE_SUCCEEDED)
	store = filepath.Join(c.stores, id)
	writeStored(c.t, filepath.Join(store, j.Checkpoints[0].Directory, "manifest.json"), []byte("{}"))
	return id, store
}

func exists(name string) bool {
	_, err := os.Stat(name)
	return err == nil
}

// TestMarksFollowKeptJobs: a store that takes no mark costs a warning, and the leader tries again.
func TestMarksFollowKeptJobs(t *testing.T) {
	testDeletion(t, 1, 0, func(t *testing.T, c *storesCluster) {
		id, store := c.finishJob("night")
		mark := filepath.Join(store, kept.NameJob(id))
		control := func(action rpcpb.JobAction, warning string) {
			t.Helper()
			j, err := c.ada.Control(t.Context(), id, action)
			if err != nil || !strings.Contains(j.Warning, warning) || j.StoreAgrees != (warning == "") {
				t.Fatalf("%v: warning %q, error %v; expected %q", action, j.GetWarning(), err, warning)
			}
		}
		writeStored(t, filepath.Dir(mark), nil) // a file in the place of the folder
		control(rpcpb.JobAction_JOB_ACTION_KEEP, "only the cluster knows")
		if err := os.Remove(filepath.Dir(mark)); err != nil {
			t.Fatal(err)
		}
		c.waitFor("the mark", func() bool { return exists(mark) })

		c.deletable.Store(0)
		control(rpcpb.JobAction_JOB_ACTION_UNKEEP, "may still mark")
		c.deletable.Store(1 << 30)
		c.waitFor("its removal", func() bool { return !exists(mark) })

		control(rpcpb.JobAction_JOB_ACTION_KEEP, "")
		if !exists(mark) {
			t.Error("the answer has come before the mark")
		}
		if err := os.Remove(mark); err != nil {
			t.Fatal(err)
		}
		control(rpcpb.JobAction_JOB_ACTION_KEEP, "")
		if !exists(mark) {
			t.Error("keeping the job again has not replaced its lost mark")
		}
		c.mustDelete(id)
		if exists(mark) {
			t.Error("the mark has outlived the deletion of its job")
		}
	})
}

// TestMarkedJobsDoNotExpire: after a restore, only the store knows that a job is kept.
func TestMarkedJobsDoNotExpire(t *testing.T) {
	testDeletion(t, 1, time.Second, func(t *testing.T, c *storesCluster) {
		marked, store := c.endJob("marked", "", nil)
		writeStored(t, filepath.Join(store, kept.NameJob(marked)), []byte(`{"run": 1}`))
		doubted, other := c.endJob("doubted", "", nil)
		writeStored(t, filepath.Join(other, kept.NameRun(7)), []byte("{"))
		plain, _ := c.endJob("plain", "", nil)
		c.waitFor("the expiry", func() bool { return !c.hasJob(plain) })
		if !c.hasJob(marked) || !c.hasJob(doubted) {
			t.Errorf("left are: marked %t, doubted %t", c.hasJob(marked), c.hasJob(doubted))
		}
		if d := c.mustDelete(doubted)[0].Store; !strings.Contains(d.Kept, "cannot be read") || len(listFiles(other)) != 5 {
			t.Errorf("the deletion says %q, and leaves %q", d.Kept, listFiles(other))
		}
	})
}
