package e2e

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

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
	file := writeProgram(t, latePhase, "steps: 250", "workers: {min: 2}, checkpoint: {every: 50, keep: 9}")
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

func TestNewMemberIsComparedAtOnce(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	const waits = `
import os, socket
plain = gradient
def gradient(params, batch, step, config):
    if step == 30 and os.path.exists("port.txt"):
        socket.create_connection(("127.0.0.1", int(open("port.txt").read()))).recv(1)
    return plain(params, batch, step, config)`
	file := writeProgram(t, latePhase+waits, "steps: 90", "workers: {min: 2}")
	d, willing := startForPrograms(t)
	willing.startIn("steady", "2")
	lost := willing.startIn("lost", "2")
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	noError(t, err)
	defer listener.Close()
	noError(t, listener.SetDeadline(time.Now().Add(limit)))
	noError(t, os.WriteFile(lost.cmd.Dir+"/port.txt", fmt.Append(nil, listener.Addr().(*net.TCPAddr).Port), 0o644))
	mustRun(t, append([]string{"job", "submit", file, "--key=study", "--set=what.program.config.from=10"}, d.flags...)...)
	held, err := listener.Accept()
	noError(t, err)
	defer held.Close()
	noError(t, lost.cmd.Process.Kill())
	willing.startIn("outdated", "7")
	(&study{T: t}).expectRefusal(append([]string{"job", "watch", "study"}, d.flags...), "outdated", "steady", "at step 31", "have made no step together")
}
