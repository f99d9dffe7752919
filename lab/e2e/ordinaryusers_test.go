package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// downloading reads one file that is there when it starts, and one that it fetches itself.
const downloading = `import json, os, shutil, numpy as np
from helper import FACTOR
here = os.path.dirname(__file__)
shift = json.load(open(here + "/config.json"))["shift"]
def dataset(config):
    fetched = os.path.join(config["data"], f"fetched-{os.getpid()}")
    shutil.copyfile(config["data"] + "/mounted", fetched)
    os.replace(fetched, config["data"] + "/fetched")
    return np.fromfile(config["data"] + "/fetched", "u1")[:64].astype("f4")
def init(config): return {"w": np.zeros(1, "f4")}
def gradient(p, batch):
    error = p["w"] - FACTOR * batch - shift
    return (error**2).sum() / 2, {"w": error.sum(keepdims=True)}
`

// ordinaryJob is a job whose program has a module, a config file and a data file.
type ordinaryJob struct {
	*testing.T
	file, code, data string
}

func writeOrdinaryJob(t *testing.T, more string) ordinaryJob {
	j := ordinaryJob{T: t, file: writeProgram(t, downloading+more, "steps: 6", "checkpoint: {every: 2}"), data: t.TempDir()}
	j.code = filepath.Dir(j.file)
	noError(t, os.WriteFile(j.code+"/helper.py", []byte("FACTOR = 2\n"), 0o644))
	noError(t, os.WriteFile(j.code+"/config.json", []byte(`{"shift": 1}`), 0o644))
	(&study{T: t, root: j.code}).runShell("git init -q && git add .")
	j.download()
	return j
}

// download empties the data's folder, and writes the same bytes to a new file.
func (j ordinaryJob) download() {
	noError(j.T, os.RemoveAll(j.data))
	noError(j.T, os.Mkdir(j.data, 0o755))
	noError(j.T, os.WriteFile(j.data+"/mounted", []byte(strings.Repeat("some examples", 1<<17)), 0o644))
}

// train runs a command that must succeed without a word about its files, and returns the digest.
func (j ordinaryJob) train(dir string, flags ...string) string {
	j.Helper()
	stdout, stderr, err := runProgram(j.T, append([]string{"local", j.file, "--lanes=1", "--dir", dir, "--set=what.program.config.data=" + j.data}, flags...)...)
	digest := regexp.MustCompile(`state digest +\w+`).FindString(stdout)
	if err != nil || digest == "" || strings.Contains(stderr, "objection") {
		j.Fatalf("%v: %v\n%s%s", flags, err, stdout, stderr)
	}
	return digest
}

func TestPodThatDownloadsItsDataAgain(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	j, dir := writeOrdinaryJob(t, ""), t.TempDir()
	want := j.train(t.TempDir())
	j.train(dir, "--stop-at=2")
	for range 2 { // the run continues, and then returns its result
		j.download()
		if got := j.train(dir); got != want {
			t.Errorf("the restarted run ends with the %s, and an undisturbed one with the %s", got, want)
		}
	}
}

// caching names its cache after the time of its data, as Hugging Face's datasets does.
const caching = `import os, shutil, lightning, torch
os.chdir(os.path.dirname(__file__))
cache = f"cache/{os.stat('data').st_mtime_ns}"
if not os.path.exists(cache):
    os.makedirs(cache)
    shutil.copyfile("data", cache + "/info")
open(cache + "/info").close()
class Net(lightning.LightningModule):
    def __init__(self):
        super().__init__()
        self.level = torch.nn.Parameter(torch.zeros(()))
    def training_step(self, x): return (self.level - x).square().mean()
    def configure_optimizers(self): return torch.optim.SGD(self.parameters(), 0.1)
trainer = lightning.Trainer(max_epochs=1, logger=False, enable_checkpointing=False)
trainer.fit(Net(), torch.utils.data.DataLoader(torch.ones(8), 2))
`

// TestScriptInAPodThatBuildsItsCacheAgain: only other data gets an objection. The script reads that
// data in its driver alone, since the loading finds the cache ready.
func TestScriptInAPodThatBuildsItsCacheAgain(t *testing.T) {
	needAllScripts(t)
	r, pod := newScriptRun(t, pythontest.Torch(t)), t.TempDir()
	noError(t, os.WriteFile(pod+"/train.py", []byte(caching), 0o644))
	restart := func(second int64, data string, flags ...string) []string {
		noError(t, os.RemoveAll(pod+"/cache"))
		noError(t, os.WriteFile(pod+"/data", []byte(data), 0o644))
		noError(t, os.Chtimes(pod+"/data", time.Time{}, time.Unix(second, 0)))
		return slices.Concat(r.flags, flags, []string{pod + "/train.py"})
	}
	mustRun(t, restart(1, "rows", "--set=how.stop_at=2")...)
	mustRun(t, restart(2, "rows")...)
	expectFailure(t, exitcode.Input, "objection file:data", restart(3, "other rows")...)
}

// TestResearcherWhoEditsWhileHerJobTrains: the edits come in step 1, and a new worker loads later.
func TestResearcherWhoEditsWhileHerJobTrains(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	j := writeOrdinaryJob(t, `
def collate(examples, step):
    if step == 1:
        os.system(f"sh {here}/edit.sh 2>/dev/null")
    return np.array(examples)
`)
	want := j.train(t.TempDir())
	edit := fmt.Sprintf(`cd %s; echo 'FACTOR = 3' >helper.py; echo '{"shift": 2}' >config.json; echo 'def broken(' >>train.py`, j.code)
	noError(t, os.WriteFile(j.code+"/edit.sh", []byte(edit), 0o644))
	got := j.train(t.TempDir(), "--workers=1", "--fault=restart:workers@3")
	if got != want || readFile(t, j.code+"/helper.py") != "FACTOR = 3\n" {
		t.Errorf("the run ends with the %s, and one without edits with the %s", got, want)
	}
}

// TestScriptGetsTheLineThatWaives: the line has the job's own waivers, and then each new name.
func TestScriptGetsTheLineThatWaives(t *testing.T) {
	slowtest.Mark(t)
	needAllScripts(t)
	for _, c := range []struct{ script, given, want string }{
		{`import lightning
class Net(lightning.LightningModule, Level):
    def training_step(self, x): return self(x)["loss"]
    def configure_optimizers(self): return torch.optim.SGD(self.parameters(), 0.1)
trainer = lightning.Trainer(max_epochs=1, sync_batchnorm=True, use_distributed_sampler=False, logger=False)
trainer.fit(Net(), torch.utils.data.DataLoader(torch.ones(8), 2))`, "mean-loss", "mean-loss, sync_batchnorm, use_distributed_sampler"},
		{`import transformers
arguments = transformers.TrainingArguments("out", auto_find_batch_size=True, max_steps=2, report_to="none")
transformers.Trainer(Level(), arguments, train_dataset=[{"x": 1.0}] * 32).train()`, "", "auto_find_batch_size"},
	} {
		script := filepath.Join(t.TempDir(), "train.py")
		noError(t, os.WriteFile(script, []byte(`import os, torch
os.chdir(os.path.dirname(__file__))
class Level(torch.nn.Module):
    def __init__(self):
        super().__init__()
        self.level = torch.nn.Parameter(torch.zeros(()))
    def forward(self, x): return {"loss": (self.level - x).square().mean()}
`+c.script), 0o644))
		derive := []string{"job", "init", script, "--from-trainer", "--nproc=2", "--set=how.python=" + pythontest.Torch(t)}
		_, said, err := runProgram(t, slices.Concat(derive, []string{"--set=what.program.waive=[" + c.given + "]"})...)
		if line := "To go on anyway: --set 'what.program.waive=[" + c.want + "]'"; err == nil || !strings.Contains(said, line) {
			t.Fatalf("%v; want %q in:\n%s", err, line, said)
		}
		mustRun(t, append(derive, "--set=what.program.waive=["+c.want+"]")...)
	}
}
