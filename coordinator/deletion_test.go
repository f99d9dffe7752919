package coordinator

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/file"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/claim"
	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/project"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// failingStore is a store in a folder. before is called before each deletion, and may fail it.
type failingStore struct {
	*file.Store
	before func() error
}

func (s failingStore) Delete(ctx context.Context, name string) error {
	if !strings.HasPrefix(name, clockProbe) {
		if err := s.before(); err != nil {
			return err
		}
	}
	return s.Store.Delete(ctx, name)
}

// Put gives the file the time of the test's clock.
func (s failingStore) Put(ctx context.Context, name string, body io.ReadSeeker, size int64, sum []byte, ifAbsent bool) error {
	if err := s.Store.Put(ctx, name, body, size, sum, ifAbsent); err != nil {
		return err
	}
	return os.Chtimes(filepath.Join(strings.TrimPrefix(s.URL(), "file://"), name), time.Now(), time.Now())
}

// storesCluster is a cluster with --stores, and a person who submits.
type storesCluster struct {
	*cluster
	stores string
	ada    *client.Client
	// deletable is the number of files that can be removed before the store fails
	deletable atomic.Int64
}

func testDeletion(t *testing.T, n int, keep time.Duration, f func(*testing.T, *storesCluster)) {
	s := &storesCluster{stores: t.TempDir()}
	s.deletable.Store(1 << 30)
	testConfiguredCluster(t, n, func(cfg *Config) {
		cfg.Stores, cfg.KeepEnded = s.stores, keep
		cfg.OpenStore = func(_ context.Context, url string) (checkpoints.Store, error) {
			store, err := file.OpenWithin(s.stores, strings.TrimPrefix(url, "file://"))
			return failingStore{store, func() error {
				if s.deletable.Add(-1) < 0 {
					return checkpoints.ErrDenied
				}
				return nil
			}}, err
		}
	}, func(t *testing.T, c *cluster) {
		s.cluster = c
		s.ada, _ = c.person(identity.Submitter, "ada", "")
		f(t, s)
	})
}

// queueJob submits a job. No worker is there to train it.
func (c *storesCluster) queueJob(cl *client.Client, key, resume string, change func(*job.Spec)) string {
	c.t.Helper()
	spec := newSpec(c.t, func(s *job.Spec) {
		if s.How.Store = ""; change != nil {
			change(s)
		}
	})
	j, err := cl.Submit(c.t.Context(), &rpcpb.SubmitJobRequest{Key: key, Spec: spec, ResumeUrl: resume})
	if err != nil {
		c.t.Fatal(err)
	}
	return j.Id
}

// endJob ends a job of ada, and writes what its workers would have. An empty folder stands for the
// job's id.
func (c *storesCluster) endJob(key, folder string, change func(*job.Spec)) (id, store string) {
	c.t.Helper()
	id = c.queueJob(c.ada, key, "", func(s *job.Spec) {
		if folder != "" {
			s.How.Store = filepath.Join(c.stores, folder)
		}
		if change != nil {
			change(s)
		}
	})
	c.controlJob(id, rpcpb.JobAction_JOB_ACTION_CANCEL)
	if store = filepath.Join(c.stores, folder); folder == "" {
		store = filepath.Join(c.stores, id)
	}
	for _, name := range []string{storedStep + "/" + checkpoints.ManifestName, storedStep + "/" + checkpoints.IndexName} {
		writeStored(c.t, filepath.Join(store, name), []byte("12345"))
	}
	writeLog(c.t, id, store)
	writeStored(c.t, filepath.Join(store, claim.FileName), fmt.Appendf(nil, `{"owner": "ada", "job": %q}`, id))
	return id, store
}

// writeLog writes a worker's log of 24 bytes, which names its job.
func writeLog(t *testing.T, id, store string) {
	writeStored(t, filepath.Join(store, "logs/w.jsonl"), fmt.Appendf(nil, `{"job":%q}`, id))
}

func (c *storesCluster) deleteJobs(cl *client.Client, s client.Selection) ([]*rpcpb.Deletion, error) {
	plan, err := cl.PlanDeletion(c.t.Context(), s)
	if err != nil {
		return nil, err
	}
	return plan, cl.DeleteJobs(c.t.Context(), plan)
}

func (c *storesCluster) mustDelete(names ...string) []*rpcpb.Deletion {
	c.t.Helper()
	plan, err := c.deleteJobs(c.ada, client.Selection{Jobs: names})
	if err != nil {
		c.t.Fatal(err)
	}
	for _, d := range plan {
		if c.hasJob(d.Id) {
			c.t.Errorf("job %s is still there", d.Id)
		}
	}
	return plan
}

func (c *storesCluster) hasJob(id string) bool {
	_, err := c.tool.Get(c.t.Context(), id)
	return status.Code(err) != codes.NotFound
}

// listFiles returns the files below a folder, which may be missing. It first lets the leader's
// chores come to rest, since they write and remove files too.
func listFiles(folder string) (names []string) {
	synctest.Wait()
	_ = fs.WalkDir(os.DirFS(folder), ".", func(name string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			names = append(names, name)
		}
		return nil
	})
	return names
}

// TestDeletionRemovesOnlyTheJobsFiles changes one thing about a store, and deletes its job.
func TestDeletionRemovesOnlyTheJobsFiles(t *testing.T) {
	testDeletion(t, 1, 0, func(t *testing.T, c *storesCluster) {
		write := func(name, text string) func(string) {
			return func(store string) { writeStored(t, filepath.Join(store, name), []byte(text)) }
		}
		unclaim := func(store string) { _ = os.Remove(filepath.Join(store, claim.FileName)) }
		for name, x := range map[string]struct {
			folder string
			change func(store string)
			kept   string   // part of the reason, if all stays
			left   []string // if not
		}{
			"plain":                {change: func(string) {}},
			"a person's own file":  {change: write("notes.txt", ""), left: []string{"notes.txt"}},
			"a store inside":       {change: write("inner/"+storedStep+"/model", ""), left: []string{"inner/" + storedStep + "/model"}},
			"a store named logs":   {change: write("logs/claim.json", ""), left: []string{"logs/claim.json", "logs/w.jsonl"}},
			"another job's claim":  {change: write(claim.FileName, `{"owner": "ada", "job": "job-other"}`), kept: "job-other"},
			"a damaged claim":      {change: write(claim.FileName, "{"), kept: "damaged"},
			"no claim, a new name": {change: unclaim},
			"no claim, any name":   {folder: "old", change: unclaim, kept: "no claim.json"},
			"a link to elsewhere": {kept: "not below", change: func(store string) {
				outside := filepath.Join(t.TempDir(), "moved")
				if err := errors.Join(os.Rename(store, outside), os.Symlink(outside, store)); err != nil {
					t.Fatal(err)
				}
			}},
		} {
			id, store := c.endJob("", x.folder, nil)
			x.change(store)
			if x.kept != "" {
				x.left = listFiles(store)
			}
			d := c.mustDelete(id)[0].Store
			if left := listFiles(store); !slices.Equal(left, x.left) || (d.Kept == "") != (x.kept == "") || !strings.Contains(d.Kept, x.kept) {
				t.Errorf("%s: %v leaves %q; want %q, kept %q", name, d, left, x.left, x.kept)
			}
			if _, err := os.Stat(store); len(x.left) == 0 && (err == nil || d.Bytes != 34) {
				t.Errorf("%s: %v, and the folder: %v; want 34 bytes and no folder", name, d, err)
			}
		}
	})
}

// TestDeletionIsAllOrNone: each refusal leaves every file and job.
func TestDeletionIsAllOrNone(t *testing.T) {
	testDeletion(t, 1, 0, func(t *testing.T, c *storesCluster) {
		bo, _ := c.person(identity.Submitter, "bo", "")
		viewer, _ := c.person(identity.Viewer, "vi", "")
		free, _ := c.endJob("tune:lr=1", "", nil)
		forked, store := c.endJob("tune:lr=2", "", nil)
		fork := c.queueJob(c.ada, "", store+"/"+storedStep, nil)
		started, store := c.endJob("", "", nil)
		start := c.queueJob(c.ada, "", "", func(s *job.Spec) { s.What.Start.From = "file://" + store + "/" })
		bos := c.queueJob(bo, "tune:lr=1", "", nil)
		c.controlJob(bos, rpcpb.JobAction_JOB_ACTION_CANCEL)
		before := listFiles(c.stores)
		for _, x := range []struct {
			who  *client.Client
			s    client.Selection
			code codes.Code
			text string
		}{
			{bo, client.Selection{Jobs: []string{free}}, codes.PermissionDenied, "ada"},
			{viewer, client.Selection{Jobs: []string{free}}, codes.PermissionDenied, ""},
			{c.ada, client.Selection{Jobs: []string{free, "typo"}}, codes.NotFound, "typo"},
			{c.ada, client.Selection{Jobs: []string{free, fork}}, codes.FailedPrecondition, "cancel it first"},
			{c.ada, client.Selection{Jobs: []string{free, forked}}, codes.FailedPrecondition, fork},
			{c.tool, client.Selection{Jobs: []string{started}}, codes.FailedPrecondition, start},
			{c.ada, client.Selection{Sweep: "tune"}, codes.FailedPrecondition, fork},
			{c.ada, client.Selection{Sweep: "tun"}, codes.NotFound, "tun"},
			{c.ada, client.Selection{}, codes.InvalidArgument, ""},
		} {
			if _, err := c.deleteJobs(x.who, x.s); status.Code(err) != x.code || !strings.Contains(fmt.Sprint(err), x.text) {
				t.Errorf("%v: %v; want %v with %q", x.s, err, x.code, x.text)
			}
		}
		// A caller that skips the plan gains nothing.
		if err := bo.DeleteJobs(t.Context(), []*rpcpb.Deletion{{Id: free}}); status.Code(err) != codes.PermissionDenied {
			t.Errorf("another person's job: %v", err)
		}
		if err := c.ada.DeleteJobs(t.Context(), []*rpcpb.Deletion{{Id: started}}); !errors.Is(err, client.ErrDeleting) {
			t.Errorf("a job that another one needs: %v", err)
		}
		// A call that is repeated after the deletion takes the id for no key.
		named := c.queueJob(c.ada, "job-aaaaaaaaaa", "", nil)
		c.controlJob(named, rpcpb.JobAction_JOB_ACTION_CANCEL)
		if err := c.ada.DeleteJobs(t.Context(), []*rpcpb.Deletion{{Id: "job-aaaaaaaaaa"}}); err != nil || !c.hasJob(named) {
			t.Errorf("a job whose key is an id: error %v, or it is gone", err)
		}
		if after := listFiles(c.stores); !slices.Equal(after, before) || !c.hasJob(free) {
			t.Errorf("files %q, want %q", after, before)
		}
		if _, err := c.ada.CancelJobs(t.Context(), client.Selection{Jobs: []string{fork, start}}, false); err != nil {
			t.Fatal(err)
		}
		if plan, err := c.deleteJobs(c.ada, client.Selection{Sweep: "tune"}); err != nil || len(plan) != 2 || !c.hasJob(bos) {
			t.Errorf("plan %v, error %v", plan, err)
		}
		c.waitFor("no files", func() bool { return len(listFiles(c.stores)) == 0 })
	})
}

func parseProgramJob(t *testing.T, store string) job.Spec {
	s, err := job.Parse([]byte("what: {steps: 1, program: {file: p.py, source: pass}}"), "", "how.store="+store)
	if err != nil {
		t.Fatal(err)
	}
	s.What.DataDigest, s.What.Program.Files = strings.Repeat("0", 64), strings.Repeat("a", 64)
	return s
}

// TestSharedFilesGoWithTheLastJob deletes two jobs with one store and one project, in each order.
func TestSharedFilesGoWithTheLastJob(t *testing.T) {
	testDeletion(t, 1, 0, func(t *testing.T, c *storesCluster) {
		for _, order := range [][][]int{{{0}, {1}}, {{1}, {0}}, {{0, 1}}} {
			archive := filepath.Join(c.stores, "projects", fmt.Sprintf("%.16x", sha256.Sum256([]byte("ada"))), project.ArchiveName(strings.Repeat("a", 64)))
			writeStored(t, archive, []byte("zip"))
			var ids [2]string
			for i := range ids {
				ids[i], _ = c.endJob("", "run", func(s *job.Spec) {
					*s = parseProgramJob(t, s.How.Store)
					s.What.Program.Archive = archive
				})
			}
			for i, chosen := range order {
				var names []string
				for _, k := range chosen {
					names = append(names, ids[k])
				}
				c.mustDelete(names...)
				if left, want := listFiles(c.stores), 5*(len(order)-1-i); len(left) != want {
					t.Errorf("%v, after %v: %q are left; want %d files", order, chosen, left, want)
				}
			}
		}
	})
}

// TestNextLeaderCompletesDeletion ends the leader after each number of removed files.
func TestNextLeaderCompletesDeletion(t *testing.T) {
	testDeletion(t, 3, 0, func(t *testing.T, c *storesCluster) {
		for removed := range int64(5) {
			id, store := c.endJob("key", "run", nil)
			c.deletable.Store(removed)
			if _, err := c.deleteJobs(c.ada, client.Selection{Jobs: []string{"key"}}); !errors.Is(err, client.ErrDeleting) {
				t.Fatalf("after %d files: %v", removed, err)
			}
			left := listFiles(store)
			if !slices.Contains(left, claim.FileName) || len(left) < 4 && slices.Contains(left, storedStep+"/"+checkpoints.ManifestName) {
				t.Errorf("after %d files: %q are left; want the manifest gone first, and the claim last", removed, left)
			}
			spec := newSpec(t, func(s *job.Spec) { s.How.Store = store })
			if _, err := c.ada.Submit(t.Context(), &rpcpb.SubmitJobRequest{Spec: spec}); !strings.Contains(fmt.Sprint(err), "being deleted") {
				t.Errorf("a new job in the store: %v", err)
			}
			old := c.waitForLeader().Addr()
			c.net.Cut(old, true)
			c.deletable.Store(1 << 30)
			c.waitFor("the job is gone", func() bool { return c.waitForLeader().fsm.View().Job(id) == nil })
			if left := listFiles(c.stores); len(left) > 0 {
				t.Errorf("after %d files: the next leader leaves %q", removed, left)
			}
			c.net.Cut(old, false)
			c.waitForEqualReplicas()
		}
		c.checkInvariants()
	})
}

// TestDeletionWaitsForLastLines: a worker stores its log a moment after the job has ended.
func TestDeletionWaitsForLastLines(t *testing.T) {
	testDeletion(t, 1, 0, func(t *testing.T, c *storesCluster) {
		w := c.startWorker("w")
		id := c.queueJob(c.ada, "", "", workerRange(1, 1))
		commitCheckpoint(w.waitForAssign(), 100, "d", true, false, w)
		written := make(chan struct{})
		time.AfterFunc(time.Second, func() {
			defer close(written)
			writeLog(t, id, filepath.Join(c.stores, id))
		})
		c.mustDelete(id)
		if <-written; len(listFiles(c.stores)) > 0 {
			t.Errorf("%q are left", listFiles(c.stores))
		}
	})
}

func TestEndedJobsExpire(t *testing.T) {
	testDeletion(t, 1, 4*time.Second, func(t *testing.T, c *storesCluster) {
		<-time.After(2 * time.Second)
		old, oldStore := c.endJob("", "", nil)
		source, store := c.endJob("", "", nil)
		fork := c.queueJob(c.ada, "", store+"/"+storedStep, nil)
		if <-time.After(3 * time.Second); !c.hasJob(old) {
			t.Error("a job is deleted 3 s after its end")
		}
		c.waitFor("the old job is gone", func() bool { return !c.hasJob(old) })
		if len(listFiles(oldStore)) > 0 || len(listFiles(store)) != 4 || c.getJob(source).Deleting || !c.hasJob(fork) {
			t.Errorf("files %q; want those that the fork needs", listFiles(c.stores))
		}
		c.controlJob(fork, rpcpb.JobAction_JOB_ACTION_CANCEL)
		c.waitFor("all is gone", func() bool { return !c.hasJob(source) && !c.hasJob(fork) && len(listFiles(c.stores)) == 0 })
	})
}
