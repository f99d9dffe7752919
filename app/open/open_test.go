package open

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/mem"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/job"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

var opener = Opener{Stores: Stores{Getenv: func(string) string { return "" }}}

// writeCheckpoint writes a checkpoint with one tensor into a new store, and returns the store's
// directory, the checkpoint's directory and the job.
func writeCheckpoint(t *testing.T) (storeDir, dir string, spec job.Spec) {
	t.Helper()
	spec, err := job.Default("tiny")
	noError(t, err)
	spec.What.Data, spec.What.Steps = "/data", 10
	spec.What.DataDigest = strings.Repeat("0", 64)
	storeDir = t.TempDir()
	store, err := opener.Stores.OpenStore(t.Context(), storeDir)
	noError(t, err)
	defer store.Close()
	text, err := job.Canonical(spec)
	noError(t, err)
	params := []checkpoints.Tensor{{Name: "a", Shape: []int{2}, Data: []float32{1, 2}}}
	dir, err = checkpoints.Write(t.Context(), store, "", checkpoints.Start(spec.What.Digest(), params), text, checkpoints.Manifest{})
	noError(t, err)
	return storeDir, dir, spec
}

func TestLoadCheckpoint(t *testing.T) {
	storeDir, dir, spec := writeCheckpoint(t)
	want, err := opener.Stores.LoadCheckpointWithJob(t.Context(), storeDir, io.Discard)
	noError(t, err)
	if want.Job.What.Digest() != spec.What.Digest() || want.URL != "file://"+filepath.Join(storeDir, dir) {
		t.Errorf("job %+v in %s", want.Job, want.URL)
	}
	spec.How.Store = storeDir
	text, err := job.Canonical(spec)
	noError(t, err)
	run := t.TempDir() // as "ringleader local" leaves it when the job has a how.store
	noError(t, os.WriteFile(filepath.Join(run, RunJob), append(text, '\n'), 0o644))
	localRun := t.TempDir()
	noError(t, os.CopyFS(filepath.Join(localRun, RunStore), os.DirFS(storeDir)))
	renamed := filepath.Join(t.TempDir(), "renamed")
	noError(t, os.CopyFS(renamed, os.DirFS(filepath.Join(storeDir, dir))))
	for _, runURL := range []string{filepath.Join(storeDir, dir), "file://" + storeDir, storeDir + "/", run, localRun, renamed} {
		if c, err := opener.Stores.LoadCheckpoint(t.Context(), runURL, io.Discard); err != nil || c.State.Digest() != want.State.Digest() {
			t.Errorf("%s: %v", runURL, err)
		}
	}
	noError(t, os.WriteFile(filepath.Join(run, RunJob), []byte("{"), 0o644))
	for _, runURL := range []string{run, filepath.Join(run, "none"), t.TempDir()} {
		if _, err := opener.Stores.LoadCheckpoint(t.Context(), runURL, io.Discard); exitcode.Of(t.Context(), err) != exitcode.Input {
			t.Errorf("%s has no checkpoint: %v, want exit code %d", runURL, err, exitcode.Input)
		}
	}
	if checkpoints.JobName != RunJob {
		t.Errorf("the job's file is %s beside a checkpoint, and %s beside a run", checkpoints.JobName, RunJob)
	}
}

func TestCheckStore(t *testing.T) {
	storeDir, _, spec := writeCheckpoint(t)
	missing := filepath.Join(t.TempDir(), "missing")
	for _, dir := range []string{storeDir, t.TempDir(), missing} {
		spec.How.Store = dir
		if err := opener.Stores.CheckStore(t.Context(), spec); err != nil {
			t.Errorf("%s: %v", dir, err)
		}
	}
	if _, err := os.Stat(missing); err == nil {
		t.Error("CheckStore created a store")
	}
	other := spec
	other.What.Seed++
	other.How.Store = storeDir
	err := opener.Stores.CheckStore(t.Context(), other)
	if exitcode.Of(t.Context(), err) != exitcode.Input || !strings.Contains(err.Error(), spec.What.Digest().String()) {
		t.Errorf("the store of another job: %v, want an error with its digest", err)
	}
}

// TestOwnerOfSilentStore: a store that lists its checkpoints and then does not answer may have the
// checkpoints of another job.
func TestOwnerOfSilentStore(t *testing.T) {
	store := mem.New()
	_, err := checkpoints.Write(t.Context(), store, "", checkpoints.Start(1, nil), []byte("{}"), checkpoints.Manifest{})
	noError(t, err)
	store.Refuse("open", checkpoints.ErrUnavailable)
	stores := Stores{Relayed: []checkpoints.Store{store}}
	if err := stores.CheckStore(t.Context(), job.Spec{How: job.How{Store: store.URL()}}); exitcode.Of(t.Context(), err) != exitcode.Unreachable {
		t.Errorf("%v, want exit code %d", err, exitcode.Unreachable)
	}
}

func TestCheckRemoteStore(t *testing.T) {
	storeDir, _, spec := writeCheckpoint(t)
	spec.What.Seed++
	spec.How.Store = storeDir
	var notes strings.Builder
	if err := opener.Stores.CheckRemoteStore(t.Context(), spec, &notes); exitcode.Of(t.Context(), err) != exitcode.Input || notes.Len() > 0 {
		t.Errorf("the store of another job: %v, want exit code %d", err, exitcode.Input)
	}
	file := filepath.Join(t.TempDir(), "file")
	noError(t, os.WriteFile(file, nil, 0o644))
	spec.How.Store = filepath.Join(file, "store")
	if err := opener.Stores.CheckRemoteStore(t.Context(), spec, &notes); err != nil || !strings.Contains(notes.String(), "cannot be read from here") {
		t.Errorf("an unreadable store: %v, %s; want only a note", err, notes.String())
	}
}

func TestProbeStore(t *testing.T) {
	dir := t.TempDir()
	noError(t, opener.Stores.ProbeStore(t.Context(), dir))
	file := filepath.Join(dir, "file")
	noError(t, os.WriteFile(file, nil, 0o644))
	if err := opener.Stores.ProbeStore(t.Context(), filepath.Join(file, "store")); exitcode.Of(t.Context(), err) != exitcode.Input {
		t.Errorf("a store below a file: %v", err)
	}
}

func TestURLs(t *testing.T) {
	for _, bad := range []string{"", "http://x/y", "file://host/x", "file://", "s3://"} {
		if _, err := opener.Stores.OpenStore(t.Context(), bad); exitcode.Of(t.Context(), err) != exitcode.Usage {
			t.Errorf("store URL %q: %v, want exit code %d", bad, err, exitcode.Usage)
		}
	}
	for url, want := range map[string][2]string{"a": {".", "a"}, "/a": {"/", "a"}, "a/b": {"a", "b"}, "s3://b/c": {"s3://b", "c"}} {
		if parent, name := runstore.SplitURL(url); parent != want[0] || name != want[1] {
			t.Errorf("splitURL(%q) is %q, %q, want %q", url, parent, name, want)
		}
	}
}

func TestFindPlace(t *testing.T) {
	dir, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(".", filepath.Join(dir, "link")); err != nil {
		t.Fatal(err)
	}
	for storeURL, want := range map[string]string{
		dir + "/link/a/b/":        dir + "/a/b",
		"file://" + dir + "/link": dir,
		"/":                       "/",
		"s3://bucket/a/":          "s3://bucket/a",
	} {
		if got := FindPlace(storeURL); got != want {
			t.Errorf("%s is at %s, want %s", storeURL, got, want)
		}
	}
}

// TestAllowedStores checks that an opener with allowed prefixes opens no store elsewhere: not by a
// similar name, by "..", nor by a symbolic link.
func TestAllowedStores(t *testing.T) {
	root := t.TempDir()
	allowed := filepath.Join(root, "jobs")
	noError(t, os.Mkdir(allowed, 0o755))
	noError(t, os.Symlink(root, filepath.Join(allowed, "link")))
	o := Stores{Getenv: func(name string) string {
		return map[string]string{"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_ENDPOINT_URL": "http://127.0.0.1:1"}[name]
	}, Allowed: []string{allowed, "s3://bucket/jobs"}}
	for storeURL, want := range map[string]bool{
		allowed: true, allowed + "/a": true, "file://" + allowed + "/a": true, "s3://bucket/jobs": true, "s3://bucket/jobs/a/": true,
		root: false, allowed + "-2": false, allowed + "/../a": false, allowed + "/link": false, "/": false,
		"s3://bucket": false, "s3://bucket/jobs-2": false, "s3://other/jobs": false, "s3://bucket/jobs/../a": false,
	} {
		store, err := o.OpenStore(t.Context(), storeURL)
		if (err == nil) != want {
			t.Errorf("open %s: %v, want allowed = %t", storeURL, err, want)
		}
		if err == nil {
			store.Close()
		}
	}
}

// TestLinkedData checks that the error for a data set of symbolic links names the reason.
func TestLinkedData(t *testing.T) {
	dir := t.TempDir()
	noError(t, os.Symlink("/etc/hostname", filepath.Join(dir, "dataset.json")))
	if _, err := opener.ReadDataMeta(t.Context(), dir); err == nil || !strings.Contains(err.Error(), "symbolic link") {
		t.Errorf("%v, want that dataset.json is a symbolic link", err)
	}
}
