//go:build !lean

package importer_test

import (
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/importer"
	"github.com/ringleader-dev/ringleader/internal/objection"
)

// makeDraft removes everything from a data set that Complete can make.
func makeDraft(t *testing.T) (dir string, want dataset.Meta) {
	t.Helper()
	o := options(t, put(t, "log.csv", log))
	want, err := importer.Import(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	draft := dataset.Meta{Name: "other", CutMS: want.CutMS, EvalDays: want.EvalDays, Holdout: want.Holdout, Types: want.Types, Positive: want.Positive,
		Surfaces: want.Surfaces, Durations: want.Durations}
	text, err := json.Marshal(draft)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{dataset.VectorsName, dataset.PopularityName} {
		if err := os.Remove(filepath.Join(o.Out, name)); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(filepath.Join(o.Out, dataset.MetaName), text, 0o644); err != nil {
		t.Fatal(err)
	}
	return o.Out, want
}

func TestComplete(t *testing.T) {
	dir, want := makeDraft(t)
	got, err := importer.Complete(t.Context(), dir, objection.Waivers{})
	if err != nil || got.Digest != want.Digest {
		t.Errorf("digest %s, %v; want %s", got.Digest, err, want.Digest)
	}
	if err := os.WriteFile(filepath.Join(dir, dataset.MetaName), []byte(`{"cut": 3}`), 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := importer.Complete(t.Context(), dir, objection.Waivers{}); err == nil || !strings.Contains(err.Error(), `unknown field "cut"`) {
		t.Errorf("wrong field: %v", err)
	}
}

// TestCompleteOnFullDisk completes a data set on a full disk, and again when the disk has room.
func TestCompleteOnFullDisk(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("mounting a small file system needs root")
	}
	disk := t.TempDir()
	if out, err := exec.Command("mount", "-t", "tmpfs", "-o", "size=256k", "none", disk).CombinedOutput(); err != nil {
		t.Skipf("no small file system can be mounted here: %v: %s", err, out)
	}
	defer func() {
		if out, err := exec.Command("umount", disk).CombinedOutput(); err != nil {
			t.Errorf("umount: %v: %s", err, out)
		}
	}()
	draft, want := makeDraft(t)
	dir, filler := filepath.Join(disk, "shop"), filepath.Join(disk, "filler")
	if err := os.CopyFS(dir, os.DirFS(draft)); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filler, make([]byte, 1<<20), 0o644); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("the disk is not full: %v", err)
	}
	if _, err := importer.Complete(t.Context(), dir, objection.Waivers{}); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("on a full disk: %v", err)
	}
	if err := os.Remove(filler); err != nil {
		t.Fatal(err)
	}
	if got, err := importer.Complete(t.Context(), dir, objection.Waivers{}); err != nil || got.Digest != want.Digest {
		t.Errorf("digest %s, %v; want %s", got.Digest, err, want.Digest)
	}
}
