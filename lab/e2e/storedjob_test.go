package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// TestResumeWithoutAJobFile: a teammate continues a project whose files are gone, on the cluster
// and locally, in stores of their own.
func TestResumeWithoutAJobFile(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	file := writeProgram(t, "import helper\n"+halting, "steps: 6", "checkpoint: {every: 100}")
	noError(t, os.WriteFile(filepath.Join(filepath.Dir(file), "helper.py"), nil, 0o644))
	half, _ := runLocal(t, file, "--stop-at=3")
	forking := []string{"--fork", "--set=what.steps=8", "--allow-programs"}
	_, whole := runLocal(t, file)
	_, fork := runLocal(t, file, append(forking, "--resume", half)...)

	d, willing := startForPrograms(t)
	willing.startWorker("w", "cpu")
	mustRun(t, append([]string{"queue", "set", "ads", "--share"}, d.flags...)...)
	ada, mate := d.newMember("ada", "", "--role=submitter", "--queue=ads"), d.newMember("mate", "", "--role=submitter", "--queue=ads")
	_, err := ada.SetSecret(t.Context(), &rpcpb.SetSecretRequest{Name: "HUB_TOKEN", Value: []byte("only for ada")})
	noError(t, err)
	id, err := ada.byCommand(attempt{file: file, set: []string{"how.stop_at=3", "what.program.project=.", "how.secrets=[HUB_TOKEN]"}})
	noError(t, ada.awaitSuccess(id, err))
	noError(t, os.RemoveAll(filepath.Dir(file)))

	submit := []string{"job", "submit", "--resume", id, "--wait"}
	expectFailure(t, exitcode.Usage, "--allow-programs", slices.Concat(submit, mate.flags)...)
	expectFailure(t, exitcode.Input, "--share", slices.Concat(submit, forking, d.newMember("stranger", "", "--role=submitter").flags)...)
	spec, err := job.FromCanonical(d.showJob(id).Spec)
	noError(t, err)
	for want, flags := range map[string][]string{whole.StateDigest: {"--allow-programs"}, fork.StateDigest: forking} {
		stored := d.showJob(strings.TrimSpace(mustRun(t, slices.Concat(submit, flags, mate.flags)...))).Checkpoints
		local := wantStart(t, 3, "how.secrets is not inherited", append(flags, "--resume", spec.How.Store)...)
		if got := stored[len(stored)-1].StateDigest; got != want || local.StateDigest != want {
			t.Errorf("%q: state digest %s on the cluster and %s locally; want %s", flags, got, local.StateDigest, want)
		}
	}
	if steps := mustGlob(t, spec.How.Store+"/step-*"); len(steps) != 1 {
		t.Errorf("the source's store has %q; want only its own checkpoint", steps)
	}
}

// TestChangingHowLosesNoStep follows the guide for a field that job set cannot change.
func TestChangingHowLosesNoStep(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	d := startCoordinator(t, "--stores", t.TempDir())
	d.startWorker("w", "cpu")
	m := d.newMember("ada", "", "--role=submitter")
	id, err := m.byCommand(attempt{file: writeJob(t, 900000), set: []string{"how.checkpoint.every=0"}})
	noError(t, err)
	made, trains := int64(0), errors.New("the job trains")
	if err := m.Watch(t.Context(), id, func(j *rpcpb.JobInfo) error {
		if made = j.Progress.GetStep(); made > 0 {
			return trains
		}
		return nil
	}); !errors.Is(err, trains) {
		t.Fatal(err)
	}
	mustRun(t, append([]string{"job", "pause", "--wait", id}, m.flags...)...)
	paused := d.showJob(id).Checkpoints
	step := paused[len(paused)-1].Step
	mustRun(t, append([]string{"job", "cancel", id}, m.flags...)...)
	next := mustRun(t, append([]string{"job", "submit", "--resume", id, "--wait", fmt.Sprint("--set=how.stop_at=", step+1)}, m.flags...)...)
	if first := d.showJob(strings.TrimSpace(next)).Generations[0].FirstStep; first != step || step < made {
		t.Errorf("the job made %d steps, paused at %d, and its successor starts at %d", made, step, first)
	}
}

// A step adds 0.25 to the weight in the first epoch of four steps, and 0.5 in the second.
// The last line has a mistake.
const scriptWithBadEnd = `import sys, lightning, torch
class Net(lightning.LightningModule):
    def __init__(self):
        super().__init__()
        self.w = torch.nn.Parameter(torch.zeros(1))
    def on_train_epoch_start(self):
        self.scale = self.current_epoch + 1
    def training_step(self, x, index):
        return -(self.w * x * self.scale).mean()
    def configure_optimizers(self):
        return torch.optim.SGD(self.parameters(), lr=0.25)
net = Net()
trainer = lightning.Trainer(accelerator="cpu", max_steps=int(sys.argv[1]), logger=False, enable_checkpointing=False)
trainer.fit(net, torch.utils.data.DataLoader(torch.ones(8), 2))
print(f"weight {net.weight.item():.2f}")
`

// TestScriptEndsWithAClustersModel: a script loses its disk, a cluster finishes its training, and
// its corrected end runs with that model. A fork trains on.
func TestScriptEndsWithAClustersModel(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	python, script, store := pythontest.Torch(t), filepath.Join(t.TempDir(), "train.py"), "--set=how.store="+t.TempDir()
	noError(t, os.WriteFile(script, []byte(scriptWithBadEnd), 0o644))
	first := newScriptRun(t, python, store, "--set=how.stop_at=2")
	expectFailure(t, 1, "runs a corrected script", append(first.flags, script, "4")...)
	expectFailure(t, 1, "started at step 2", append(newScriptRun(t, python, store, "--set=how.stop_at=3").flags, script, "4")...)
	d, willing := startForPrograms(t)
	willing.startWorker("w", "cpu")
	mustRun(t, append([]string{"job", "submit", filepath.Join(first.dir, "job.yaml"), "--set=how.stop_at=0", "--key=trained", "--wait"}, d.flags...)...)

	noError(t, os.WriteFile(script, []byte(strings.Replace(scriptWithBadEnd, "net.weight", "net.w", 1)), 0o644))
	resume := slices.Concat(newScriptRun(t, python, "--resume=trained").flags, d.flags)
	out, stderr, err := runProgram(t, append(resume, script, "4")...)
	if err != nil || !strings.Contains(out, "weight 1.00") || !strings.Contains(stderr, "has been edited") || strings.Contains(stderr, "started at step") {
		t.Errorf("%v; want the trained weight, a warning, and no training:\n%s%s", err, stderr, out)
	}
	expectFailure(t, exitcode.Input, "what.steps", append(resume, script, "6")...)
	out, stderr, err = runProgram(t, append(resume, "--fork", script, "6")...)
	if err != nil || !strings.Contains(out, "weight 2.00") || !strings.Contains(stderr, "started at step 4") {
		t.Errorf("%v; want a fork that makes two more steps:\n%s%s", err, stderr, out)
	}
}

func TestJobFileAfterJSONFlagSurvives(t *testing.T) {
	t.Parallel()
	file := writeJob(t, 1)
	before := readFile(t, file)
	expectFailure(t, exitcode.Input, "--resume", "local", "--dir", t.TempDir(), "--resume", t.TempDir(), "--json", file)
	if after := readFile(t, file); after != before {
		t.Errorf("the job file was overwritten with %s", after)
	}
}
