package e2e

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/cluster/local"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// latePhase reads a file of its working directory from a given step on.
const latePhase = `import numpy as np
def dataset(config): return np.ones(24, np.float32)
def init(config): return {"w": np.zeros(1, np.float32)}
def gradient(params, batch, step, config):
    scale = float(open("phase.txt").read()) if step >= config["from"] else 1
    return 0.0, {"w": -batch.sum(keepdims=True) * np.float32(scale)}
`

// startIn starts a worker in a new working directory, which has a phase.txt.
func (d *daemons) startIn(name, phase string) *daemon {
	cmd := exec.CommandContext(d.Context(), program, append([]string{"worker", "--id", name, "--device=cpu", "--dir", d.TempDir()}, d.flags...)...)
	cmd.Dir = d.TempDir()
	noError(d.T, os.WriteFile(cmd.Dir+"/phase.txt", []byte(phase), 0o644))
	return d.awaitAttachment(d.startCommand(cmd))
}

func TestWorkersThatDisagreeFailTheJob(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	file := writeProgram(t, latePhase, "steps: 250", "workers: {min: 2}, checkpoint: {every: 50, keep: 9, keep_every: 50}")
	d, willing := startForPrograms(t)
	willing.startIn("right", "2")
	outdated := willing.startIn("outdated", "7").cmd.Dir + "/phase.txt"
	s := &study{T: t}
	submit := func(key string, flags ...string) []string {
		return append(append([]string{"job", "submit", file, "--wait", "--key", key, "--set=what.program.config.from=120"}, d.flags...), flags...)
	}

	s.expectRefusal(submit("first"), "objection worker-disagreement", "outdated", "right", "at step 200", "last agreed at step 100")
	s.expectRefusal(submit("verified", "--set=how.verify.every=1"), "objection worker-disagreement", "at step 121", "last agreed at step 120")
	s.expectTexts(s.run(submit("waived", "--set=what.program.waive=[worker-disagreement]")...), "finished at step 250")

	noError(t, os.WriteFile(outdated, []byte("2"), 0o644))
	store := d.showJob("first").Store()
	for _, step := range []int{150, 199} {
		s.expectRefusal(submit(fmt.Sprint("from", step), "--resume", mustGlob(t, fmt.Sprintf("%s/step-%08d-*", store, step))[0]), "objection unconfirmed-steps", "up to step 100")
	}
	s.run(submit("anyway", "--resume=first", "--set=what.program.waive=[unconfirmed-steps]")...)
	s.run(submit("repaired", "--resume", mustGlob(t, store+"/step-00000100-*")[0])...)
	s.run(submit("calm")...) // it compares the steps 1, 100, 200 and 250
	s.expectTexts(s.run(append([]string{"job", "show", "calm"}, d.flags...)...), "compared their gradients in 4 steps")
	if got, want := digestOf(t, d.showJob("repaired").Store()), digestOf(t, d.showJob("calm").Store()); got != want {
		t.Errorf("the repaired job has the digest %s; want %s", got, want)
	}
}

// TestWhichStepsAreCompared: a member that dies costs no comparison.
func TestWhichStepsAreCompared(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	file := writeProgram(t, latePhase, "steps: 90", "")
	for flags, want := range map[string]string{
		"--workers=1": "compared      0 steps",
		"--workers=3 --set=how.workers.min=2 --fault=kill:worker:2@30": "compared      2 steps",
		"--workers=2 --set=what.mixed=allow":                           "",
	} {
		shown := mustRun(t, append([]string{"local", file, "--lanes=1", "--dir", t.TempDir(), "--set=what.program.config.from=999"}, strings.Fields(flags)...)...)
		if !strings.Contains(shown, want) || want == "" && strings.Contains(shown, "compared") {
			t.Errorf("%s: want %q in:\n%s", flags, want, shown)
		}
	}
}

// holdsAtStep30 waits in that step if the working directory has a port.txt.
const holdsAtStep30 = latePhase + `
import os, socket
plain = gradient
def gradient(params, batch, step, config):
    if step == 30 and os.path.exists("port.txt"):
        socket.create_connection(("127.0.0.1", int(open("port.txt").read()))).recv(1)
    return plain(params, batch, step, config)`

// TestLastAgreementOutlivesWorkers: the worker that has spoilt steps comes back as a new one, which
// is compared at once.
func TestLastAgreementOutlivesWorkers(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	for _, losesBoth := range []bool{false, true} {
		file := writeProgram(t, holdsAtStep30, "steps: 90", "workers: {min: 2}, checkpoint: {every: 20}")
		d, willing := startForPrograms(t)
		steady, lost := willing.startIn("steady", "2"), willing.startIn("lost", "7")
		listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
		noError(t, err)
		defer listener.Close()
		noError(t, listener.SetDeadline(time.Now().Add(limit)))
		noError(t, os.WriteFile(lost.cmd.Dir+"/port.txt", fmt.Append(nil, listener.Addr().(*net.TCPAddr).Port), 0o644))
		submit := append([]string{"job", "submit", file, "--set=what.program.config.from=10"}, d.flags...)
		mustRun(t, append(submit, "--key=study")...)
		held, err := listener.Accept()
		noError(t, err)
		defer held.Close()
		noError(t, local.Poll(t.Context(), limit, "a checkpoint is committed", func(context.Context) (bool, error) {
			return len(d.showJob("study").Checkpoints) > 0, nil
		}))
		noError(t, lost.cmd.Process.Kill())
		if losesBoth {
			noError(t, steady.cmd.Process.Kill())
			willing.startIn("steady2", "2")
		}
		outdated := willing.startIn("outdated", "7")
		s := &study{T: t}
		s.expectRefusal(append([]string{"job", "watch", "study"}, d.flags...), "outdated", "steady", "last agreed at step 1;")
		noError(t, os.WriteFile(outdated.cmd.Dir+"/phase.txt", []byte("2"), 0o644))
		s.expectRefusal(append(submit, "--key=resumed", "--resume=study", "--wait"), "objection unconfirmed-steps")
	}
}

// TestNewcomerCastsNoDoubt: all workers that have trained the state still agree.
func TestNewcomerCastsNoDoubt(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	file := writeProgram(t, latePhase, "steps: 100000000", "workers: {min: 2}")
	d, willing := startForPrograms(t)
	willing.startIn("first", "2")
	willing.startIn("second", "2")
	mustRun(t, append([]string{"job", "submit", file, "--key=study", "--set=what.program.config.from=10"}, d.flags...)...)
	noError(t, local.Poll(t.Context(), limit, "the job reads the file", func(context.Context) (bool, error) {
		return d.showJob("study").Step > 10, nil
	}))
	willing.startIn("outdated", "7")
	(&study{T: t}).expectRefusal(append([]string{"job", "watch", "study"}, d.flags...), "outdated", "have made no step together")
	for _, origin := range mustGlob(t, d.showJob("study").Store()+"/step-*/origin.json") {
		if text := readFile(t, origin); strings.Contains(text, "agreed_at") {
			t.Errorf("a checkpoint is marked: %s", text)
		}
	}
}
