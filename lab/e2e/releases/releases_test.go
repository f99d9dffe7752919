package releases

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"go.uber.org/goleak"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/app/recommend"
	"github.com/ringleader-dev/ringleader/app/runs"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/importer"
	"github.com/ringleader-dev/ringleader/lab/e2e/internal/binarytest"
	"github.com/ringleader-dev/ringleader/recommender/evaluation"
	"github.com/ringleader-dev/ringleader/recommender/serving"
)

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m, goleak.Cleanup(func(code int) {
		if code != 0 && goleak.Find() == nil {
			fmt.Println("no goroutine has leaked") // so .ci/ledger.py repeats only the failed tests
		}
		_ = os.RemoveAll(buildDir) // it is a temporary folder, or empty
		os.Exit(code)
	}))
}

var buildDir string

var compileToday = sync.OnceValues(func() (binary string, err error) {
	binary, buildDir, err = binarytest.Build()
	return binary, err
})

// buildToday returns the path of a build of today's code.
func buildToday(t *testing.T) string {
	t.Helper()
	binary, err := compileToday()
	noError(t, err)
	return binary
}

var opener = open.Opener{Stores: open.Stores{Getenv: func(string) string { return "" }}}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// unpack extracts the files of a version into a new folder.
func unpack(t *testing.T, version string) (dir string) {
	t.Helper()
	archive, err := os.ReadFile(filepath.Join("testdata", version+".tar.gz"))
	noError(t, err)
	plain, err := gzip.NewReader(bytes.NewReader(archive))
	noError(t, err)
	dir = t.TempDir()
	for files := tar.NewReader(plain); ; {
		h, err := files.Next()
		if errors.Is(err, io.EOF) {
			return dir
		}
		noError(t, err)
		path := filepath.Join(dir, filepath.FromSlash(h.Name))
		if h.FileInfo().IsDir() {
			noError(t, os.MkdirAll(path, 0o777))
			continue
		}
		content, err := io.ReadAll(files)
		noError(t, err)
		noError(t, os.MkdirAll(filepath.Dir(path), 0o777))
		noError(t, os.WriteFile(path, content, 0o600))
	}
}

// checkRun opens a run with its data set: it recomputes the ledger, evaluates the model, and finds
// the checkpoint to resume the job file from. It returns the notes for the user.
func checkRun(t *testing.T, dir, data string) (notes string) {
	t.Helper()
	var warn strings.Builder
	run := filepath.Join(dir, "run")
	noError(t, runs.VerifyCheckpoints(t.Context(), opener.Stores, run, true, io.Discard))
	if _, err := runs.AuditUsers(t.Context(), opener, run, data, &warn); err != nil {
		t.Errorf("audit: %v", err)
	}
	checkpoint, err := opener.Stores.LoadCheckpointWithJob(t.Context(), run, &warn)
	noError(t, err)
	report, err := recommend.Evaluate(t.Context(), opener, checkpoint, recommend.EvaluateOptions{Data: data, TowersOnly: true}, &warn)
	noError(t, err)
	checkReport(t, filepath.Join(dir, "evaluation.json"), report)

	spec, _, err := opener.LoadJob(t.Context(), filepath.Join(dir, "job.yaml"), []string{"what.data=" + data})
	noError(t, err)
	resumed, err := (open.Starter{Opener: opener}).FindResume(t.Context(), spec, run, false, &warn)
	if err != nil || resumed.Step != 40 {
		t.Errorf("resume: %+v, %v", resumed, err)
	}
	notes, done := strings.CutSuffix(warn.String(), fmt.Sprintf("ringleader: note: %s is at step 40, where the job ends: nothing is left to train\n", run))
	if !done {
		t.Errorf("resume of a finished run: %s", notes)
	}

	embeddings, err := opener.Stores.OpenStore(t.Context(), filepath.Join(dir, "embeddings"))
	noError(t, err)
	defer embeddings.Close()
	if m, err := serving.ReadManifest(t.Context(), embeddings, ""); err != nil || m.Users != 60 {
		t.Errorf("embeddings: %+v, %v", m, err)
	}
	return notes
}

// checkReport compares an evaluation with that of an earlier version: the same users must have the
// same Recall@10.
func checkReport(t *testing.T, formerFile string, report *evaluation.Report) {
	t.Helper()
	text, err := os.ReadFile(formerFile)
	noError(t, err)
	var former evaluation.Report
	noError(t, json.Unmarshal(text, &former))
	if report.Users != former.Users || math.Abs(report.RecallAt10-former.RecallAt10) > .01 {
		t.Errorf("evaluation: %d users, recall %g; want %d and %g", report.Users, report.RecallAt10, former.Users, former.RecallAt10)
	}
}

// TestVersion30110cb: its data sets need one command, which the error names.
func TestVersion30110cb(t *testing.T) {
	dir := unpack(t, "30110cb")
	for _, name := range []string{"data", "data-text"} {
		old := filepath.Join(dir, name)
		_, err := opener.ReadDataMeta(t.Context(), old)
		if want := "run ringleader data upgrade file://" + old + " --out NEW"; err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", name, err, want)
		}
		upgradeData(t, old, old+"-2")
	}
	notes := checkRun(t, dir, filepath.Join(dir, "data-2"))
	if strings.Count(notes, "\n") != 1 || !strings.Contains(notes, "an earlier version of ringleader wrote") {
		t.Errorf("notes:\n%s", notes)
	}
}

// upgradeData upgrades a data set, and checks what models depend on: item vectors, cut and held-out
// users.
func upgradeData(t *testing.T, old, out string) {
	t.Helper()
	meta, err := importer.Upgrade(t.Context(), dataset.Dir(old), out)
	noError(t, err)
	if problems := dataset.Check(t.Context(), dataset.Dir(out)); len(problems) > 0 {
		t.Fatalf("%s: %v", out, problems)
	}
	var former dataset.Meta
	text, err := os.ReadFile(filepath.Join(old, dataset.MetaName))
	noError(t, err)
	noError(t, json.Unmarshal(text, &former))
	if !meta.IsData(former.Digest) || meta.CutMS != former.CutMS || meta.Users != former.Users || meta.Actions != former.Actions {
		t.Errorf("%s: %+v, was %+v", out, meta, former)
	}
	var vectors [2][]byte
	for i, dir := range []string{old, out} {
		vectors[i], err = os.ReadFile(filepath.Join(dir, dataset.VectorsName))
		noError(t, err)
	}
	if !bytes.Equal(vectors[0], vectors[1]) {
		t.Errorf("%s: the item vectors have changed", out)
	}
}
