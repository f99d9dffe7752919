package runs

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/mem"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
)

func TestListCheckpoints(t *testing.T) {
	_, run := untrainedRun(t)
	newest := writeNextState(t, run, run)
	list, err := ListRunCheckpoints(t.Context(), opener.Stores, run, 0)
	noError(t, err)
	if len(list) != 2 || list[0].Step != 2 || list[1].Step != 1 {
		t.Fatalf("list %+v, want steps 2 and 1", list)
	}
	if c := list[0]; c.Directory != filepath.Base(newest) || c.Bytes == 0 || c.JobDigest == "" || c.JobDigest != list[1].JobDigest || !strings.HasSuffix(c.Directory, c.StateDigest[:8]) {
		t.Errorf("newest checkpoint %+v", c)
	}
	noError(t, os.WriteFile(filepath.Join(newest, "manifest.json"), []byte("{"), 0o644))
	if list, err = ListRunCheckpoints(t.Context(), opener.Stores, run, 0); err != nil || len(list) != 2 || list[0].Error == "" {
		t.Errorf("with a damaged manifest: %+v, %v", list, err)
	}
	if _, err := ListRunCheckpoints(t.Context(), opener.Stores, t.TempDir(), 0); exitcode.Of(t.Context(), err) != exitcode.Input {
		t.Errorf("an empty directory: %v", err)
	}
}

// TestListSilentStore lists a store that stops answering.
func TestListSilentStore(t *testing.T) {
	store := mem.New()
	_, err := checkpoints.Write(t.Context(), store, "", checkpoints.Start(1, nil), []byte("{}"), checkpoints.Manifest{})
	noError(t, err)
	store.Refuse("open", checkpoints.ErrUnavailable)
	if list, err := ListRunCheckpoints(t.Context(), open.Stores{Relayed: []checkpoints.Store{store}}, store.URL(), 0); exitcode.Of(t.Context(), err) != exitcode.Unreachable {
		t.Errorf("%+v, %v; want exit code %d", list, err, exitcode.Unreachable)
	}
}

// TestVerifyCheckpoints damages the newest of two checkpoints.
func TestVerifyCheckpoints(t *testing.T) {
	_, run := untrainedRun(t)
	noError(t, VerifyCheckpoints(t.Context(), opener.Stores, run, true, io.Discard))
	newest := writeNextState(t, run, run)
	files, err := filepath.Glob(filepath.Join(newest, "model-*"))
	noError(t, err)
	text, err := os.ReadFile(files[0])
	noError(t, err)
	text[len(text)-1] ^= 1
	noError(t, os.WriteFile(files[0], text, 0o644))
	for all, undamaged := range map[bool]int{false: 0, true: 1} {
		var out strings.Builder
		err := VerifyCheckpoints(t.Context(), opener.Stores, run, all, &out)
		if exitcode.Of(t.Context(), err) != exitcode.Input || !strings.Contains(err.Error(), filepath.Base(newest)) || strings.Count(out.String(), "all files match") != undamaged {
			t.Errorf("all %t: %q, %v; want %d undamaged checkpoints and an error that names %s", all, out.String(), err, undamaged, filepath.Base(newest))
		}
	}
	// Commands that need one checkpoint use the undamaged one.
	var warned strings.Builder
	if c, err := opener.Stores.LoadCheckpoint(t.Context(), run, &warned); err != nil || c.State.Step != 1 || !strings.Contains(warned.String(), filepath.Base(newest)) {
		t.Errorf("loaded %+v, %v; notes %q", c, err, warned.String())
	}
}

// writerFunc is an io.Writer.
type writerFunc func(p []byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

// TestInterruptedVerification interrupts the command after the first of two checkpoints.
func TestInterruptedVerification(t *testing.T) {
	_, run := untrainedRun(t)
	writeNextState(t, run, run)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	out := writerFunc(func(p []byte) (int, error) { cancel(); return len(p), nil })
	if err := VerifyCheckpoints(ctx, opener.Stores, run, true, out); exitcode.Of(ctx, err) != exitcode.Interrupted {
		t.Errorf("%v, want exit code %d", err, exitcode.Interrupted)
	}
}
