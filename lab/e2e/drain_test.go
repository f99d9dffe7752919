package e2e

import (
	"encoding/json"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// TestUndrain drains a worker, starts it again as a supervisor would, and undoes the drain.
func TestUndrain(t *testing.T) {
	slowtest.Mark(t)
	d := startCoordinator(t)
	run := func(args ...string) string { return mustRun(t, append(args, d.flags...)...) }
	describe := func() (w api.Worker) {
		var list []api.Worker
		noError(t, json.Unmarshal([]byte(run("worker", "list", "--json")), &list))
		if len(list) == 1 {
			w = list[0]
		}
		return w
	}
	first := d.startWorker("w", "cpu")
	run("worker", "drain", "w")
	first.waitExit()
	if out := run("worker", "list"); !regexp.MustCompile(`\nw +drained `).MatchString(out) {
		t.Errorf("worker list after the process has ended:\n%s", out)
	}
	second := d.startDaemon(nil, append([]string{"worker", "--id", "w", "--dir", filepath.Join(d.dir, "w"), "--allow-programs"}, d.flags...)...)
	deadline, tick := time.After(limit), time.NewTicker(50*time.Millisecond)
	defer tick.Stop()
	for !describe().AwaitsUndrain() {
		select {
		case <-tick.C:
		case <-second.attached:
			t.Fatal("the drained worker has attached")
		case <-deadline:
			t.Fatalf("the worker is not listed as drained: %+v", describe())
		}
	}
	if out := run("worker", "list"); !regexp.MustCompile(`\nw +drained .* allowed\n$`).MatchString(out) {
		t.Errorf("worker list:\n%s", out)
	}
	for range 2 { // repeating the command is harmless
		run("worker", "undrain", "w")
		if w := describe(); w.Drained || w.State != "idle" || w.Programs != "allowed" || w.Version == "" {
			t.Errorf("after the undrain: %+v", w)
		}
	}
	noError(t, second.cmd.Process.Signal(syscall.SIGTERM))
	second.waitExit()
	d.startWorker("w", "cpu") // the drain is forgotten
	run("worker", "undrain", "w")
	if w := describe(); w.Programs != "refused" {
		t.Errorf("without --allow-programs: %+v", w)
	}
}
