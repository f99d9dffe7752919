package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/lab/e2e/internal/sample"
)

// spoilKernels makes the first worker that loads the program replace a word in its PTX. The words
// come from the environment, because the digest covers the program's text.
const spoilKernels = `
import contextlib, os
if os.environ["SPOIL"] and "RINGLEADER_JOB_ID" in os.environ:
    from ringleader_lane.torch import fusedcheck
    with contextlib.suppress(FileExistsError):
        os.mkdir(os.environ["ONCE"])
        ptx = fusedcheck.read_ptx().replace(*os.environ["SPOIL"].split())
        fusedcheck.read_ptx = lambda: ptx
`

// flipMoment flips one bit of the optimizer's state in the memory of one GPU.
const flipMoment = `
plain_loss = loss
def loss(model, batch, step):
    if step == 2 and "FLIP" in os.environ:
        import gc
        from ringleader_lane.torch.optimizer import Vectors
        for state in [x for x in gc.get_objects() if type(x) is Vectors]:
            with contextlib.suppress(FileExistsError):
                os.mkdir(os.environ["ONCE"])
                state.vectors[1].view(torch.int32)[-1:].bitwise_xor_(1)
    return plain_loss(model, batch, step)
`

// TestFusedKernels: a job has one digest whichever of its workers use the fused kernels, and a
// worker that cannot use them says so.
func TestFusedKernels(t *testing.T) {
	t.Parallel()
	const common = "--set what.optimizer.name=adamw --set how.update=device --set what.shards=3 " +
		"--set what.program.config.blocks=2 --set how.checkpoint.every=2 "
	const fallback = "instead of the fused kernels"
	var want string
	cases := []struct {
		name, variable, flags, note string
		kernels, operators          bool // whether some worker updates with them
		regroups                    bool
	}{
		{name: "turned off", variable: "RINGLEADER_FUSED_KERNELS=0", flags: "--workers 1", operators: true},
		{name: "alone", flags: "--workers 1", kernels: true},
		{name: "kill", flags: "--workers 2 --fault kill:worker:1@3", kernels: true, regroups: true},
		{name: "flip", variable: "FLIP=1", flags: "--workers 3", kernels: true, regroups: true},
		{name: "mixed gang", variable: "SPOIL=sqrt.rn abs", flags: "--workers 2", note: "wrong results for update_adam", kernels: true, operators: true},
		{name: "refused PTX", variable: "SPOIL=ret; new;", flags: "--workers 1", note: "cuModuleLoadData", operators: true},
		{name: "crash", variable: "SPOIL=ret; trap;", flags: "--workers 1", note: "a kernel crashed", operators: true},
	}
	// The first case gives the digest for the others.
	for _, c := range slices.Concat(cases[:1], sample.Slice(t, 2, cases[1:])) {
		t.Run(c.name, func(t *testing.T) {
			device, job := writeStrictJob(t, spoilKernels+flipMoment+"del optimizer\n")
			variables := strings.Fields("CUDA_VISIBLE_DEVICES=0,1,2 SPOIL= ONCE=" + t.TempDir() + "/once")
			if c.variable != "" {
				variables = append(variables, c.variable)
			}
			_, report := runLocalWith(t, slices.Concat(device.Environment, variables), job, strings.Fields(common+c.flags)...)
			digest := report.StateDigest
			if want == "" {
				want = digest
			}
			t.Logf("state digest %s after the generations %+v", digest, report.Generations)
			if digest != want {
				t.Errorf("state digest %s, want %s", digest, want)
			}
			if c.regroups != (len(report.Generations) > 1) {
				t.Errorf("%d generations, want several: %t", len(report.Generations), c.regroups)
			}
			history := fmt.Sprint(report.Notes)
			if strings.Contains(history, fallback) != (c.note != "") || !strings.Contains(history, c.note) {
				t.Errorf("the history is %s, want the note %q", history, c.note)
			}
			work := device.CountWork(t, "step 3").ByFunction
			kernels := work["ringleader_lane.torch.optimizer.launch_update"]["launches"]
			operators := work["ringleader_lane.torch.optimizer.follow_adam"]["launches"]
			if (kernels > 0) != c.kernels || (operators > 0) != c.operators {
				t.Errorf("an update launches %d fused kernels and %d operators", kernels, operators)
			}
		})
	}
}

// TestFusedCrashWithOwnOptimizer: the process that a kernel ends is the one that holds the state.
func TestFusedCrashWithOwnOptimizer(t *testing.T) {
	sample.Mark(t)
	t.Parallel()
	device, job := writeStrictJob(t, spoilKernels)
	train := func(words string) report {
		variables := []string{"SPOIL=" + words, "ONCE=" + t.TempDir() + "/once"}
		_, r := runLocalWith(t, slices.Concat(device.Environment, variables), job, "--workers=1", "--set=what.program.config.blocks=2")
		return r
	}
	want := train("").StateDigest
	crashed := train("ret; trap;")
	if crashed.StateDigest != want || !strings.Contains(fmt.Sprint(crashed.Notes), "a kernel crashed") {
		t.Errorf("state digest %s with the notes %q, want %s and a note about the crash", crashed.StateDigest, crashed.Notes, want)
	}
}
