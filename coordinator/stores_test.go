package coordinator

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/file"
	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/internal/place"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

const storedStep = "step-00000010-0123abcd"

// testStores runs a test with coordinators whose stores are in a new folder.
func testStores(t *testing.T, n int, f func(t *testing.T, c *cluster, stores string)) {
	stores := filepath.Join(t.TempDir(), "stores")
	if err := os.Mkdir(stores, 0o777); err != nil {
		t.Fatal(err)
	}
	testConfiguredCluster(t, n, func(cfg *Config) {
		cfg.Stores = stores
		cfg.OpenStore = func(_ context.Context, url string) (checkpoints.Store, error) {
			return file.OpenWithin(stores, place.Of(url).String())
		}
	}, func(t *testing.T, c *cluster) { f(t, c, stores) })
}

func writeStored(t *testing.T, name string, content []byte) {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o777), os.WriteFile(name, content, 0o666),
		os.Chtimes(name, time.Now(), time.Now())); err != nil {
		t.Fatal(err)
	}
}

// places are what a job names.
type places struct{ store, resume, start string }

// submitAt submits a job and cancels it, so that later jobs may have its store.
func (c *cluster) submitAt(cl *client.Client, p places, unpinned bool) (id string, _ error) {
	spec := newSpec(c.t, func(s *job.Spec) { s.How.Store, s.What.Start.From = p.store, p.start })
	j, err := cl.Submit(c.t.Context(), &rpcpb.SubmitJobRequest{Spec: spec, ResumeUrl: p.resume, Unpinned: unpinned})
	if err == nil {
		c.controlJob(j.Id, rpcpb.JobAction_JOB_ACTION_CANCEL)
	}
	return j.GetId(), err
}

// TestOwnerReadsFiles: the owner reads files of any size through any leader, and only those that
// workers write.
func TestOwnerReadsFiles(t *testing.T) {
	testStores(t, 3, func(t *testing.T, c *cluster, stores string) {
		ada, _ := c.person(identity.Submitter, "ada", "")
		id, err := c.submitAt(ada, places{}, false)
		if err != nil {
			t.Fatal(err)
		}
		content := make([]byte, 2*bytesInMessage+1)
		_, _ = rand.NewChaCha8([32]byte{}).Read(content)
		shown := map[string]int{"constants/a": 0, "logs/w.jsonl": 1, "metrics/events": bytesInMessage, "outputs/a%2Fb": 2, "terms/a.json": 3, storedStep + "/model": len(content)}
		for name, size := range shown {
			writeStored(t, filepath.Join(stores, id, name), content[:size])
		}
		hidden := []string{"notes.txt", "other/file", "other/logs/w.jsonl", "logs/" + storedStep + "/model", "../secret/logs/w.jsonl"}
		for _, name := range hidden {
			writeStored(t, filepath.Join(stores, id, name), content[:5])
		}
		if err := os.Symlink("../../secret/logs/w.jsonl", filepath.Join(stores, id, "logs/link")); err != nil {
			t.Fatal(err)
		}
		store, err := ada.OpenStore(t.Context(), id)
		if err != nil {
			t.Fatal(err)
		}
		c.stopNode(c.waitForLeader().Addr())
		list, err := store.List(t.Context(), "")
		if err != nil || len(list) != len(shown) {
			t.Fatalf("files %v, %v; want %v", list, err, shown)
		}
		for _, f := range list {
			got, err := checkpoints.ReadObject(t.Context(), store, f.Name, 1<<20)
			info, statErr := store.Stat(t.Context(), f.Name)
			if err != nil || statErr != nil || info != f || !bytes.Equal(got, content[:shown[f.Name]]) {
				t.Errorf("%s: %d bytes, %v, %v, %v; want %d bytes", f.Name, len(got), info, err, statErr, shown[f.Name])
			}
		}
		for _, name := range append(hidden, "logs/link", "logs/missing", "logs/..") {
			want := checkpoints.ErrNotExist
			if strings.Contains(name, "..") {
				want = checkpoints.ErrDenied
			}
			if _, err := store.Open(t.Context(), name); !errors.Is(err, want) {
				t.Errorf("open %s: %v, want %v", name, err, want)
			}
		}
		if err := store.Delete(t.Context(), "logs/w.jsonl"); !errors.Is(err, checkpoints.ErrDenied) {
			t.Errorf("delete: %v", err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		body, err := store.Open(ctx, storedStep+"/model")
		if err != nil {
			t.Fatal(err)
		}
		defer body.Close()
		cancel()
		if got, err := io.ReadAll(body); len(got) < len(content) && !errors.Is(err, checkpoints.ErrUnavailable) {
			t.Errorf("a stream that was cut off after %d bytes: %v", len(got), err)
		}
	})
}

// TestAllReadCurves: a viewer and a stranger read the curves of a job, and no other file.
func TestAllReadCurves(t *testing.T) {
	testStores(t, 1, func(t *testing.T, c *cluster, stores string) {
		const curve = "metrics/events.out.tfevents.0000000001.generation-000001.step-1"
		ada, _ := c.person(identity.Submitter, "ada", "")
		id, err := c.submitAt(ada, places{}, false)
		wantAnswer(t, err, "")
		closed := []string{"logs/w.jsonl", "outputs/a", storedStep + "/job.json"}
		for _, name := range append(closed, curve) {
			writeStored(t, filepath.Join(stores, id, name), []byte("text"))
		}
		for _, role := range []identity.Role{identity.Viewer, identity.Submitter} {
			bo, _ := c.person(role, "bo", "")
			store, err := bo.OpenCurves(t.Context(), id)
			wantAnswer(t, err, "")
			if text, err := checkpoints.ReadObject(t.Context(), store, curve, 4); string(text) != "text" {
				t.Errorf("a %s reads the curve %q, error %v", role, text, err)
			}
			for _, name := range append(closed, "metrics/../logs/w.jsonl") {
				if _, err := checkpoints.ReadObject(t.Context(), store, name, 4); !errors.Is(err, checkpoints.ErrDenied) {
					t.Errorf("a %s reads %s: %v", role, name, err)
				}
			}
			if files, err := store.List(t.Context(), ""); !errors.Is(err, checkpoints.ErrDenied) {
				t.Errorf("a %s lists %v, error %v", role, files, err)
			}
		}
	})
}
