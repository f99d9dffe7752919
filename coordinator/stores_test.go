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

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/file"
	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/internal/identity"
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
			return file.OpenWithin(stores, cleanPlace(url))
		}
	}, func(t *testing.T, c *cluster) { f(t, c, stores) })
}

func writeStored(t *testing.T, name string, content []byte) {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o777), os.WriteFile(name, content, 0o666)); err != nil {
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
		shown := map[string]int{"constants/a": 0, "logs/w.jsonl": 1, "metrics/events": bytesInMessage, storedStep + "/model": len(content)}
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

// TestFilesOfOthers: a submitter names another person's files in each way. A job that a worker
// would open is refused. A job that the submitter claims to have opened is accepted, and its files
// are not served.
func TestFilesOfOthers(t *testing.T) {
	testStores(t, 1, func(t *testing.T, c *cluster, stores string) {
		ada, _ := c.person(identity.Submitter, "ada", "")
		bob, _ := c.person(identity.Submitter, "bob", "")
		viewer, _ := c.person(identity.Viewer, "ada", "")
		wantCode := func(what string, want codes.Code, cl *client.Client, id string) {
			t.Helper()
			if _, err := cl.OpenStore(t.Context(), id); status.Code(err) != want {
				t.Errorf("%s: %v, want %v", what, err, want)
			}
		}
		mustSubmit := func(cl *client.Client, p places, unpinned bool) string {
			t.Helper()
			id, err := c.submitAt(cl, p, unpinned)
			if err != nil {
				t.Fatalf("%+v: %v", p, err)
			}
			return id
		}
		id := mustSubmit(ada, places{store: stores + "/team/{id}"}, true)
		hers, outside := stores+"/team/"+id, filepath.Join(filepath.Dir(stores), "link")
		writeStored(t, hers+"/"+storedStep+"/model", []byte("weights"))
		if err := errors.Join(os.Symlink("team/"+id, stores+"/link"), os.Symlink(hers, outside)); err != nil {
			t.Fatal(err)
		}
		wantCode("another submitter", codes.PermissionDenied, bob, id)
		wantCode("a viewer", codes.PermissionDenied, viewer, id)
		wantCode("an administrator", codes.OK, c.tool, id)
		for _, p := range []struct {
			places
			read codes.Code
		}{
			{places{store: hers}, codes.PermissionDenied},
			{places{store: "file://" + stores + "/x/../team//" + id + "/"}, codes.PermissionDenied},
			{places{store: stores + "/link"}, codes.FailedPrecondition},
			{places{store: outside}, codes.FailedPrecondition},
			{places{store: stores}, codes.FailedPrecondition},
			{places{store: stores + "/projects/ada"}, codes.FailedPrecondition},
			{places{resume: hers}, codes.PermissionDenied},
			{places{resume: hers + "/" + storedStep}, codes.PermissionDenied},
			{places{resume: stores + "/team"}, codes.PermissionDenied},
			{places{resume: filepath.Dir(stores)}, codes.PermissionDenied},
			{places{resume: outside + "/" + storedStep}, codes.PermissionDenied},
			{places{start: "file://" + hers + "/" + storedStep}, codes.PermissionDenied},
			{places{store: stores + "/team"}, codes.OK}, // and shows no files
			{places{store: hers + "/" + storedStep}, codes.OK},
		} {
			if _, err := c.submitAt(bob, p.places, true); status.Code(err) != codes.PermissionDenied {
				t.Errorf("%+v for a worker to open: %v", p.places, err)
			}
			his := mustSubmit(bob, p.places, false)
			store, err := bob.OpenStore(t.Context(), his)
			if status.Code(err) != p.read {
				t.Errorf("%+v: %v, want %v", p.places, err, p.read)
			} else if err == nil {
				if list, err := store.List(t.Context(), ""); len(list) > 0 || err != nil {
					t.Errorf("%+v shows %v, %v", p.places, list, err)
				}
			}
			if p.store == "" {
				wantCode("the fork of a fork", codes.PermissionDenied, bob, mustSubmit(bob, places{resume: stores + "/" + his}, false))
			}
		}
		wantCode("the owner, after all that", codes.OK, ada, id)

		// A person's own jobs share stores and checkpoints. Similar names are other places.
		mine := places{store: stores + "/tea", resume: "/elsewhere/run"}
		mustSubmit(bob, mine, true)
		mine.resume = mine.store
		wantCode("a job that goes on in its store", codes.OK, bob, mustSubmit(bob, mine, true))
		wantCode("a store of two people", codes.PermissionDenied, ada, mustSubmit(ada, places{store: mine.store}, false))
		wantCode("a store outside", codes.FailedPrecondition, c.tool, mustSubmit(c.tool, places{store: stores + "-old/run", resume: hers}, true))
	})
}

func TestCleanPlace(t *testing.T) {
	for url, want := range map[string]string{
		"s3://bucket//jobs/a/": "s3://bucket/jobs/a", "s3://bucket/jobs/b/../a": "s3://bucket/jobs/a",
		"file:///jobs/%61": "/jobs/a", "/jobs/%61/.": "/jobs/%61",
	} {
		if got := cleanPlace(url); got != want {
			t.Errorf("cleanPlace(%q) = %q, want %q", url, got, want)
		}
	}
}
