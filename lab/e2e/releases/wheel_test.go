package releases

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/strictdevice"
)

// holdingLoss makes dense.py wait for ever in the step CI_HOLD_AT.
const holdingLoss = `
import os, threading
plain_loss = loss

def loss(model, batch, step):
    if step == int(os.environ.get("CI_HOLD_AT", "-1")):
        threading.Event().wait()
    return plain_loss(model, batch, step)
`

// TestWheelUpgrade replaces all processes of the last release by the wheel's binary, which has
// another compiler and another oneDNN, while three jobs train. The programs continue by themselves
// with the same bits, the built-in model after a resume, and embed keeps its folder.
func TestWheelUpgrade(t *testing.T) {
	release, wheel := os.Getenv("RINGLEADER_RELEASED"), os.Getenv("RINGLEADER_WHEEL")
	if release == "" || wheel == "" {
		t.Skip("make test-deploy runs it")
	}
	gpu := strictdevice.Open(t)
	s := newSite(t, release, t.TempDir(), gpu.Python)
	s.environment = append(s.environment, gpu.Environment...)
	s.copyPrograms()
	s.importFirstDay()
	s.writeFile("dense.py", s.readFile("dense.py")+holdingLoss)
	s.writeFile("cpu.yaml", describeTorchJob("dense"))
	s.writeFile("gpu.yaml", strings.Replace(s.readFile("cpu.yaml"), "how: {", "how: {device: cuda, ", 1))
	s.writeFile("shop.yaml", shopJob)
	for _, key := range []string{"cpu", "gpu", "shop"} {
		s.runCommand("local --workers 1 --lanes 1", key+".yaml", "--dir", "calm-"+key)
	}
	const embed = "embed calm-shop --data day0 --out embedded"
	s.runCommand(embed)

	s.writeFile("token", s.runCommand("token new"))
	stops := s.startThreeWorkers(fmt.Sprint("CI_HOLD_AT=", halfway))
	for _, job := range []string{"cpu.yaml", "gpu.yaml", "shop.yaml --set what.steps=2000 --set how.checkpoint.every=100"} {
		key, _, _ := strings.Cut(job, ".")
		s.runCommand("job submit "+job+" --set how.workers.max=1 --set how.deadlines.hang=10m --key", key)
		s.awaitJob(key, func(shownJob) bool { return strings.Contains(s.runCommand("job show --json", key), "step-0") })
	}
	for _, stop := range stops {
		stop()
	}

	s.binary = wheel
	s.startThreeWorkers()
	for _, key := range []string{"cpu", "gpu"} {
		s.checkDigest(s.awaitEnd(key, "succeeded"), s.runCommand("checkpoint digest calm-"+key))
		if history := fmt.Sprint(s.showJob(key).Events); strings.Contains(history, "last bits") {
			t.Errorf("program %s has changed its class: %s", key, history)
		}
	}
	s.awaitJob("shop", func(j shownJob) bool { return strings.Contains(j.Reason, "job resume moves it for good") })
	if s.tellsUser("job resume shop", "nothing has changed") {
		t.Error("the resume that moves the job says that it has no effect")
	}
	s.awaitEnd("shop", "succeeded")
	if !s.tellsUser(embed, "all vectors are computed") {
		t.Error("embed does not mention the new class")
	}
}

// TestResumeWithoutEffect: job resume warns unless it changes the job.
func TestResumeWithoutEffect(t *testing.T) {
	t.Parallel()
	s := newSite(t, buildToday(t), t.TempDir(), "python3")
	s.importFirstDay()
	s.writeFile("shop.yaml", shopJob)
	s.writeFile("token", s.runCommand("token new"))
	s.startCoordinator()
	s.runCommand("job submit shop.yaml --key shop")
	s.runCommand("job pause shop")
	for i, want := range []bool{false, true} {
		if got := s.tellsUser("job resume shop", "nothing has changed"); got != want {
			t.Errorf("resume %d warns: %t, want %t", i+1, got, want)
		}
	}
}

// startThreeWorkers starts a coordinator, two workers with CPUs and one with a GPU for programs.
func (s *site) startThreeWorkers(environment ...string) (stops []func()) {
	stops = append(stops, s.startCoordinator())
	for _, flags := range []string{"--dir first", "--dir second", "--dir third --device cuda:0 --only-programs"} {
		stops = append(stops, s.startWorker(flags, environment...))
	}
	return stops
}

// tellsUser runs a command, which must succeed, and reports whether its output has a text.
func (s *site) tellsUser(line, text string) bool {
	s.Helper()
	out, err := s.newCommand(s.Context(), line).CombinedOutput()
	if err != nil {
		s.Fatalf("ringleader %s: %v\n%s", line, err, out)
	}
	return strings.Contains(string(out), text)
}
