package local

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/file"
	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// TestExplainInterruption: an interrupted run names a checkpoint only if its store has a whole one.
func TestExplainInterruption(t *testing.T) {
	interrupted, cancel := context.WithCancel(t.Context())
	cancel()
	dir := filepath.Join(t.TempDir(), "store")
	report := NewReport()
	check := func(store, want string) {
		t.Helper()
		var p Plan
		p.Job.How.Store = store
		err := p.explainInterruption(interrupted, report)
		if exitcode.Of(t.Context(), err) != exitcode.Interrupted || !strings.Contains(err.Error(), want+store) {
			t.Errorf("%v, want %q and the exit code of an interrupt", err, want)
		}
	}
	check(dir, "there is no checkpoint in ")
	unfinished := filepath.Join(dir, "step-00000001-00000000", "model.safetensors")
	noError(t, os.MkdirAll(filepath.Dir(unfinished), 0o755))
	noError(t, os.WriteFile(unfinished, nil, 0o644))
	check(dir, "there is no checkpoint in ")
	check(unfinished, "list checkpoints in ")
	store, err := file.Open(dir)
	noError(t, err)
	_, err = checkpoints.Write(t.Context(), store, "", checkpoints.Start(1, nil), []byte("{}"), checkpoints.Manifest{})
	noError(t, err)
	check(dir, "the last checkpoint is in ")

	// The workers store a newer one while they stop.
	last := checkpoints.Start(1, nil)
	last.Step = 7
	_, err = checkpoints.Write(t.Context(), store, "", last, []byte("{}"), checkpoints.Manifest{})
	noError(t, err)
	check(dir, "the last checkpoint is in ")
	want := filepath.Join(dir, checkpoints.Dir(7, last.Digest()))
	if report.Checkpoint != want || report.StateDigest != last.Digest().String() || report.Steps != 7 {
		t.Errorf("report %+v, want the checkpoint %s", report, want)
	}
}

// TestInterruptionWinsOverItsErrors lets a call fail because of an interruption, before followJob
// has noticed the interruption itself.
func TestInterruptionWinsOverItsErrors(t *testing.T) {
	c, err := New(Config{Dir: filepath.Join(t.TempDir(), "cluster"), Logs: t.TempDir()})
	noError(t, err)
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	noError(t, err)
	defer silent.Close()
	who, err := c.Keys.Person("ada")
	noError(t, err)
	c.Client, err = client.Dial([]string{silent.Addr().String()}, who, client.Options{Timeout: StartLimit})
	noError(t, err)
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	go func() {
		c.calls <- func(ctx context.Context) error {
			interrupt()
			return ctx.Err()
		}
	}()
	r := &run{cluster: c, job: &rpcpb.JobInfo{Id: "job-a"}}
	if err := r.followJob(ctx); !errors.Is(err, errInterrupted) {
		t.Errorf("got %v, want %v", err, errInterrupted)
	}
	noError(t, c.Stop())
}
