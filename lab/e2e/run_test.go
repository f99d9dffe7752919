package e2e

import (
	"bufio"
	"flag"
	"fmt"
	"io/fs"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/internal/testkit/strictdevice"
	"github.com/ringleader-dev/ringleader/lab/e2e/internal/sample"
)

var allScripts = flag.Bool("scripts", false, "run the longer tests of ringleader run: make test-trainers")

func needAllScripts(t *testing.T) {
	if !*allScripts {
		t.Skip("make test-trainers runs it")
	}
	sample.Mark(t)
}

// scriptRun is a command line of ringleader run, with its folders.
type scriptRun struct {
	dir, out string
	flags    []string
}

func newScriptRun(t *testing.T, python string, flags ...string) scriptRun {
	r := scriptRun{dir: filepath.Join(t.TempDir(), "run"), out: t.TempDir()}
	r.flags = append([]string{"run", "--dir", r.dir, "--lanes", "1", "--set", "how.python=" + python}, flags...)
	return r
}

func (r scriptRun) lightning(args ...string) []string {
	return slices.Concat(r.flags, []string{"testdata/lightning_script.py", "--out", r.out, "--tag", "1e3"}, args)
}

func (r scriptRun) checkResult(t *testing.T, want string) {
	t.Helper()
	if got := readFile(t, filepath.Join(r.out, "result")); got != want {
		t.Errorf("the code after the training has written %q, want %q", got, want)
	}
}

// levelAfter returns the weight of both scripts. Each step covers a tenth of the way to 1.
func levelAfter(steps int) string { return fmt.Sprintf("%.4f", 1-math.Pow(0.9, float64(steps))) }

// With two processes an epoch has 3 steps. A hook stops after four, and the second is the best.
var lightningResult = "1e3 12 4 True " + levelAfter(12) + " " + levelAfter(6) + "\n"

func expectFailure(t *testing.T, code int, want string, args ...string) {
	t.Helper()
	if _, stderr, err := runProgram(t, args...); exitCode(err) != code || !strings.Contains(stderr, want) {
		t.Errorf("%q: %v, want exit code %d and %q:\n%s", args, err, code, want, stderr)
	}
}

// TestRunScript: the code after fit runs once, with what fit would have left.
func TestRunScript(t *testing.T) {
	sample.Mark(t)
	t.Parallel()
	r := newScriptRun(t, pythontest.Torch(t), "--nproc", "2", "--workers", "1")
	expectFailure(t, exitcode.Input, "a second time", r.lightning("--twice")...)
	r.checkResult(t, lightningResult)
	if logged := readFile(t, filepath.Join(r.out, "lightning_logs/version_0/metrics.csv")); strings.Count(logged, "\n") != 1+4 {
		t.Errorf("the logger has not got each validation once:\n%s", logged)
	}
	expectFailure(t, exitcode.Input, "other arguments", r.lightning("--epochs", "5")...)
}

// TestRunStartsFromAnotherRun: the second run adds its 3 steps to the 12 of the first.
func TestRunStartsFromAnotherRun(t *testing.T) {
	sample.Mark(t)
	t.Parallel()
	python, flags := pythontest.Torch(t), []string{"--nproc", "2", "--workers", "1"}
	first := newScriptRun(t, python, flags...)
	if _, said, err := runProgram(t, first.lightning()...); err != nil || strings.Contains(said, "will be deleted") {
		t.Fatalf("%v, want no warning about the logger's new folder:\n%s", err, said)
	}
	next := newScriptRun(t, python, append(flags, "--start-from", first.dir)...)
	mustRun(t, next.lightning("--epochs", "1")...)
	want := "1e3 3 1 True " + levelAfter(15) + " " + levelAfter(15) + "\n"
	next.checkResult(t, want)

	resume := func(finished scriptRun, source string, args ...string) []string {
		r := newScriptRun(t, python, append(flags, "--resume", finished.dir, "--start-from", source)...)
		r.out = finished.out
		return r.lightning(args...)
	}
	// A finished run does not pass for one with another source, but its own may have moved.
	expectFailure(t, exitcode.Input, "did not begin with the weights of", resume(first, next.dir)...)
	moved := filepath.Join(t.TempDir(), "moved")
	noError(t, os.Rename(first.dir, moved))
	mustRun(t, resume(next, moved, "--epochs", "1")...)

	// A run that has begun no longer needs its source. A name that it never had gets a note.
	noError(t, os.RemoveAll(moved))
	for source, isNoted := range map[string]bool{first.dir: false, moved: true} {
		_, said, err := runProgram(t, resume(next, source, "--epochs", "1")...)
		if err != nil || strings.Contains(said, source+" is gone") != isNoted {
			t.Errorf("--start-from %s: %v, want success, with a note: %t\n%s", source, err, isNoted, said)
		}
	}
	noError(t, os.Remove(filepath.Join(next.out, "result")))
	mustRun(t, next.lightning("--epochs", "1")...)
	next.checkResult(t, want)
	next.flags = next.flags[:len(next.flags)-2]
	mustRun(t, next.lightning("--epochs", "1")...)
	if file := readFile(t, filepath.Join(next.dir, "job.yaml")); !strings.Contains(file, first.dir) {
		t.Errorf("after a repetition without --start-from, the job file lacks the source:\n%s", file)
	}
	expectFailure(t, exitcode.Usage, "raise --nproc", newScriptRun(t, python, "--workers", "2").lightning()...)
}

func TestRunRefusesOtherScripts(t *testing.T) {
	sample.Mark(t)
	t.Parallel()
	r := newScriptRun(t, pythontest.Torch(t))
	for want, text := range map[string]string{
		"without a call of Trainer.fit": "",
		"a ring of its own":             "import torch\ntorch.distributed.init_process_group()",
		"a loop of its own":             "import torch\ntorch.optim.SGD([torch.ones(1)]).step()",
	} {
		script := filepath.Join(t.TempDir(), "train.py")
		noError(t, os.WriteFile(script, []byte(text), 0o644))
		expectFailure(t, exitcode.Input, want, append(r.flags, script)...)
	}
}

// TestRunModule: a script in a package has the habits of a research project. Both the terminal and
// the workers must run it as python -m does.
func TestRunModule(t *testing.T) {
	sample.Mark(t)
	t.Parallel()
	r := newScriptRun(t, pythontest.Torch(t), "--nproc", "2", "--workers", "1")
	project, err := filepath.Abs("testdata/research")
	noError(t, err)
	cmd := exec.CommandContext(t.Context(), program, append(r.flags, "-m", "lab.train", r.out)...)
	cmd.Dir = project
	output, err := cmd.CombinedOutput()
	notes := []string{"steps an optimizer before", "Averager reads self.average when it saves"}
	if err != nil || !containsAll(string(output), notes) {
		t.Fatalf("%v, expected success and the notes %q:\n%s", err, notes, output)
	}
	beforeTraining, _, hasTrained := strings.Cut(string(output), "generation 1: started")
	if !hasTrained || !containsAll(beforeTraining, notes) {
		t.Errorf("expected the notes before the training:\n%s", output)
	}
	r.checkResult(t, "exported 2.0 to saved.ckpt")
	others, err := fs.Glob(os.DirFS(filepath.Join(r.out, "others")), "*")
	noError(t, err)
	if want := []string{"averaged.ckpt", "copied.ckpt", "reported.ckpt"}; !slices.Equal(others, want) {
		t.Errorf("the other callbacks have written %q, expected %q", others, want)
	}

	// A scheduler must not take a run without its files for a success.
	noError(t, os.WriteFile(filepath.Join(r.out, "break"), nil, 0o644))
	cmd = exec.CommandContext(t.Context(), program, cmd.Args[1:]...)
	cmd.Dir = project
	output, err = cmd.CombinedOutput()
	namesCause := strings.Contains(string(output), "this checkpoint cannot be written")
	if exitCode(err) != exitcode.Input || !namesCause {
		t.Errorf("%v, expected the callback's error:\n%s", err, output)
	}
}

// TestRunFindsScripts: each of these scripts starts, and ends without training.
func TestRunFindsScripts(t *testing.T) {
	sample.Mark(t)
	t.Parallel()
	r := newScriptRun(t, pythontest.Torch(t))
	folder := t.TempDir()
	for _, name := range []string{"train", "__main__.py"} {
		noError(t, os.WriteFile(filepath.Join(folder, name), nil, 0o644))
	}
	for _, script := range []string{filepath.Join(folder, "train"), folder} {
		expectFailure(t, exitcode.Input, "without a call of Trainer.fit", append(r.flags, script)...)
	}
	expectFailure(t, exitcode.Input, "has no Python file for absent.train", append(r.flags, "-m", "absent.train")...)
	expectFailure(t, exitcode.Usage, "expected a Python file", append(r.flags, "job.yaml")...)
}

// TestScriptKeepsItsDigest: through a kill, through Ctrl-C and a resume, and on a cluster.
func TestScriptKeepsItsDigest(t *testing.T) {
	t.Parallel()
	r := newScriptRun(t, pythontest.Torch(t), "--nproc", "2")
	here, err := os.Getwd()
	noError(t, err)
	long := r.lightning("--epochs", "40", "--started-in", here)
	cmd := exec.CommandContext(t.Context(), program, long...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	stderr, err := cmd.StderrPipe()
	noError(t, err)
	noError(t, cmd.Start())
	var last string
	for lines, isSent := bufio.NewScanner(stderr), false; lines.Scan(); last = lines.Text() {
		if !isSent && strings.Contains(lines.Text(), "committed") {
			isSent = true
			noError(t, syscall.Kill(-cmd.Process.Pid, syscall.SIGINT)) // as a terminal does
		}
	}
	if err := cmd.Wait(); exitCode(err) != exitcode.Interrupted || !strings.Contains(last, "the same command resumes") {
		t.Fatalf("after Ctrl-C: %v: %s", err, last)
	}
	_, said, err := runProgram(t, slices.Insert(long, 1, "--fault", "kill:worker:1@110")...)
	if err != nil || !containsAll(said, []string{"on worker-0, worker-1", "fault kill:worker:1@110"}) {
		t.Fatalf("%v, want a gang of two that loses a worker:\n%s", err, said)
	}
	r.checkResult(t, "1e3 120 40 True "+levelAfter(120)+" "+levelAfter(6)+"\n")

	_, willing := startForPrograms(t)
	elsewhere := exec.CommandContext(t.Context(), program, append([]string{"worker", "--device", "cpu", "--dir", filepath.Join(willing.dir, "w")}, willing.flags...)...)
	elsewhere.Dir = willing.dir
	willing.awaitAttachment(willing.startCommand(elsewhere))
	flags := willing.flags[:4:4]
	mustRun(t, append([]string{"job", "submit", filepath.Join(r.dir, "job.yaml"), "--key", "script", "--wait"}, flags...)...)
	if got, want := strings.TrimSpace(mustRun(t, append([]string{"checkpoint", "digest", "script"}, flags...)...)), digestOf(t, r.dir); got != want {
		t.Errorf("state digest %s on a cluster, and %s from ringleader run", got, want)
	}
}

// TestScriptWithDifferingStates: the workers compare only hashes, and yet the error has the name.
func TestScriptWithDifferingStates(t *testing.T) {
	needAllScripts(t)
	r := newScriptRun(t, pythontest.Torch(t), "--nproc", "2")
	expectFailure(t, exitcode.Failed, "first in model.process", r.lightning("--unsteady")...)
}

// TestScriptWithUnevenValidations: fit scores the steps 2, 5, 8 and 11, of which 8 is the best. The
// end of an epoch, step 6, would be better still, but must not compete.
func TestScriptWithUnevenValidations(t *testing.T) {
	needAllScripts(t)
	r := newScriptRun(t, pythontest.Torch(t), "--nproc", "2", "--workers", "1")
	_, stderr, err := runProgram(t, r.lightning("--interval", "2")...)
	if note := "among the ends of epochs"; err != nil || strings.Contains(stderr, note) {
		t.Fatalf("%v, want no note %q:\n%s", err, note, stderr)
	}
	if _, err := os.Stat(filepath.Join(r.out, "sample")); err != nil {
		t.Errorf("the file of a hook is missing: %v", err)
	}
	r.checkResult(t, "1e3 12 4 True "+levelAfter(12)+" "+levelAfter(8)+"\n")
}

// TestScriptsAgreeWithTheirProcesses: the judge is the same script in two processes of its library.
func TestScriptsAgreeWithTheirProcesses(t *testing.T) {
	needAllScripts(t)
	python := pythontest.Torch(t)
	torchrun := []string{"-m", "torch.distributed.run", "--standalone", "--local-addr", "127.0.0.1", "--nproc-per-node", "2"}
	for name, c := range map[string]struct {
		launcher, flags []string
		file            string
	}{
		"ordered":   {file: "testdata/lightning_ranks.py"},
		"own":       {file: "testdata/lightning_ranks.py"},
		"list":      {file: "testdata/lightning_ranks.py"},
		"counted":   {torchrun, []string{"--nproc", "2"}, "testdata/transformers_ranks.py"},
		"uncounted": {torchrun, []string{"--nproc", "2"}, "testdata/transformers_ranks.py"},
	} {
		t.Run(name, func(t *testing.T) {
			out, r := t.TempDir(), newScriptRun(t, python, c.flags...)
			judge := exec.CommandContext(t.Context(), python, append(c.launcher, c.file, out, name)...)
			judge.Env = append(os.Environ(), "GLOO_SOCKET_IFNAME=lo", "CUDA_VISIBLE_DEVICES=")
			if text, err := judge.CombinedOutput(); err != nil {
				t.Fatalf("%v:\n%s", err, text)
			}
			mustRun(t, append(r.flags, c.file, r.out, name)...)
			r.checkResult(t, readFile(t, filepath.Join(out, "result")))
		})
	}
}

// TestScriptsOnTheStrictDevice: scripts that ask for the GPU before their call train on it.
func TestScriptsOnTheStrictDevice(t *testing.T) {
	needAllScripts(t)
	device := strictdevice.Open(t)
	for _, entry := range device.Environment {
		name, value, _ := strings.Cut(entry, "=")
		t.Setenv(name, value)
	}
	r := newScriptRun(t, device.Python, "--nproc", "2", "--workers", "1")
	mustRun(t, append(r.flags, "testdata/transformers_script.py", r.out)...)
	r.checkResult(t, "12 checkpoint-6 True "+levelAfter(6)+" cuda\n")

	r = newScriptRun(t, device.Python, "--nproc", "2", "--workers", "1")
	mustRun(t, r.lightning()...)
	r.checkResult(t, lightningResult)
	if text := readFile(t, filepath.Join(r.dir, "job.yaml")); !containsAll(text, []string{"device: cuda", "host: portable"}) {
		t.Errorf("the job is not for GPUs on any host:\n%s", text)
	}
	r = newScriptRun(t, device.Python, "--nproc", "2", "--workers", "1")
	expectFailure(t, exitcode.Failed, "changes the training examples", r.lightning("--shift")...)
}

// TestDerivedJobAgreesWithFit: --compare has the trainer as its reference, and sees a waived hook.
func TestDerivedJobAgreesWithFit(t *testing.T) {
	needAllScripts(t)
	t.Setenv("PMI_SIZE", "4") // as on a worker that a launcher has started
	dir, python := t.TempDir(), "how.python="+pythontest.Torch(t)
	source := readFile(t, "releases/testdata/lightning_module.py") +
		"\nWaves.on_train_epoch_end = lambda self: self.out.bias.data.add_(0.1)\n"
	file, job := filepath.Join(dir, "train.py"), filepath.Join(dir, "job.yaml")
	noError(t, os.WriteFile(file, []byte(source), 0o644))
	text := mustRun(t, "job", "init", file, "--from-trainer", "--set", python)
	if !strings.Contains(text, "epochs: 3\n  shards: 1\n  examples_per_shard: 6\n") {
		t.Errorf("job init --from-trainer:\n%s", text)
	}
	noError(t, os.WriteFile(job, []byte(text), 0o644))
	for waived, want := range map[string]string{"": "all 4 tensors agree", "on_train_epoch_end": "tensors differ from the trainer's own"} {
		if out := mustRun(t, "debug", job, "--compare", "--steps", "25", "--set", "what.program.waive=["+waived+"]"); !strings.Contains(out, want) {
			t.Errorf("with the waiver %q, want %q:\n%s", waived, want, out)
		}
	}
}

// TestScriptWithHabitsOfAGPU: the script's own assertions are the judge.
func TestScriptWithHabitsOfAGPU(t *testing.T) {
	needAllScripts(t)
	device := strictdevice.Open(t)
	r := newScriptRun(t, device.Python)
	// For a GPU, transformers would download kernels that the strict device cannot run.
	environment := append(device.Environment, "CUDA_VISIBLE_DEVICES=MIG-a,MIG-b", "USE_HUB_KERNELS=0")
	_, said, err := runProgramWith(t, environment, append(r.flags, "testdata/gpu_script.py", r.out)...)
	if notes := []string{"torch.autocast", "uncompiled", "lr_find", "sanity check"}; err != nil || !containsAll(said, notes) {
		t.Fatalf("%v, want notes about %q:\n%s", err, notes, said)
	}
	r.checkResult(t, "MIG-b True")
}

func TestScriptWithAnEarlyEnd(t *testing.T) {
	needAllScripts(t)
	r := newScriptRun(t, pythontest.Torch(t), "--nproc", "2", "--workers", "1", "--set", "how.stop_at=9")
	mustRun(t, append(r.flags, "testdata/transformers_script.py", r.out)...)
	r.checkResult(t, "9 checkpoint-6 True "+levelAfter(6)+" cpu\n")
}

// TestScriptEndsBeforeItsFirstValidation: the script gets no best checkpoint, as from its library
// with that many steps. The rest of the run then finds the same one as an undisturbed run.
func TestScriptEndsBeforeItsFirstValidation(t *testing.T) {
	needAllScripts(t)
	for _, library := range []string{"lightning", "transformers"} {
		t.Run(library, func(t *testing.T) {
			r := newScriptRun(t, pythontest.Torch(t), "--nproc", "2", "--workers", "1")
			script := []string{"testdata/monitoring_script.py", library, r.out}
			_, said, err := runProgram(t, slices.Concat(r.flags, []string{"--set", "how.stop_at=2"}, script)...)
			if note := "before its first validation"; err != nil || !strings.Contains(said, note) {
				t.Fatalf("%v, want the note %q:\n%s", err, note, said)
			}
			r.checkResult(t, levelAfter(2)+" None")
			mustRun(t, slices.Concat(r.flags, script)...)
			r.checkResult(t, levelAfter(6)+" 6")
		})
	}
}

// TestScriptWithGatheringDiffers: --compare starts real processes, and so sees what they share.
func TestScriptWithGatheringDiffers(t *testing.T) {
	needAllScripts(t)
	script, err := filepath.Abs("testdata/gathering_script.py")
	noError(t, err)
	for _, library := range []string{"lightning", "transformers"} {
		job := filepath.Join(t.TempDir(), "job.yaml")
		text := mustRun(t, "job", "init", script, "--from-trainer", "--nproc", "2", "--set", "how.python="+pythontest.Torch(t), "--", library)
		noError(t, os.WriteFile(job, []byte(text), 0o644))
		out, said, err := runProgram(t, "debug", job, "--compare")
		if err != nil || !regexp.MustCompile(`gathered .*differs\n.*\n1 of 2 tensors differ`).MatchString(out) || !strings.Contains(said, "joint_loss") {
			t.Errorf("%s: %v, want a note, and only the gathered weight to differ:\n%s%s", library, err, out, said)
		}
	}
}

func TestScriptWithGatheringGetsAnObjection(t *testing.T) {
	needAllScripts(t)
	r := newScriptRun(t, pythontest.Torch(t), "--nproc", "2", "--workers", "1")
	_, said, err := runProgram(t, append(r.flags, "testdata/gathering_script.py", "lightning")...)
	wanted := []string{"gathering_script.py line 19, and the gradient depends on that", "what.program.waive=[gathered-loss]"}
	if exitCode(err) != exitcode.Input || !containsAll(said, wanted) || strings.Contains(said, "asks torch.distributed") {
		t.Errorf("%v, expected %q, and no other note about the call:\n%s", err, wanted, said)
	}
}

func TestDerivedJobFollowsTheWorldSize(t *testing.T) {
	slowtest.Mark(t)
	sample.Mark(t)
	file := filepath.Join(t.TempDir(), "train.py")
	noError(t, os.WriteFile(file, []byte(`import os, torch
from lightning.pytorch import LightningModule, Trainer

class Model(LightningModule):
    def __init__(self):
        super().__init__()
        self.layer = torch.nn.Linear(1, 1)
    def training_step(self, batch):
        return self.layer(batch).square().mean()
    def configure_optimizers(self):
        return torch.optim.SGD(self.parameters(), 0.1)

loader = torch.utils.data.DataLoader(torch.ones(48, 1), 6 // int(os.getenv("WORLD_SIZE", 1)))
Trainer(max_steps=2, logger=False, enable_checkpointing=False, accelerator="cpu").fit(Model(), loader)
`), 0o644))
	job, stderr, err := runProgram(t, "job", "init", file, "--from-trainer", "--nproc", "2", "--set", "how.python="+pythontest.Torch(t))
	if err != nil || !strings.Contains(job, "examples_per_shard: 3") || strings.Contains(stderr, "WORLD_SIZE") {
		t.Errorf("%v\n%s%s", err, job, stderr)
	}
}
