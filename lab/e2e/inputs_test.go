package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/cluster/local"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// TestRestartComparesItsInputs stops a run, changes something, and repeats the command in a shell.
func TestRestartComparesItsInputs(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	const keepsBest = `
BEST = float(open("best.txt").read())
def evaluate(params, config):
    with open("best.txt", "w") as best:
        best.write(str(params["w"][0]))
    return {"w": float(params["w"][0])}
`
	for name, c := range map[string]struct {
		code, between, want string
		finishes            bool
	}{
		"a variable that appears":    {code: `os.getenv("RATE", "1")`, between: "export RATE=2", want: "variable:RATE"},
		"a temperature":              {code: `os.getenv("TEMP", "1"), os.getenv("MASTER_PORT")`, between: "export TEMP=2 MASTER_PORT=9", want: "variable:TEMP"},
		"a default that is spelled":  {code: `os.getenv("RATE", 1)`, between: "export RATE=1"},
		"another path or session":    {code: `os.getenv("OUT", "out"), os.getenv("SLURM_JOB_ID")`, between: "export OUT=/disk SLURM_JOB_ID=7"},
		"data below a dot folder":    {code: `np.loadtxt(".data/rows.txt")`, between: "echo 2 >.data/rows.txt", want: "file:.data/rows.txt"},
		"logins":                     {code: `open(".data/token").read(), open(".env").read()`, between: "echo 2 | tee .data/token .env"},
		"a result":                   {code: keepsBest, between: "true"},
		"a result that trains":       {code: keepsBest + "plain = gradient\ndef gradient(p, batch): return plain(p, batch * BEST)", between: "true", want: "file:best.txt"},
		"an edit of a final result":  {code: keepsBest, finishes: true, between: "echo 5 >best.txt", want: "file:best.txt"},
		"a final result as it stays": {code: keepsBest, finishes: true, between: "true"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			file := writeProgram(t, "import os"+smallProgram+c.code, "steps: 4", "")
			s := &study{T: t, root: filepath.Dir(file)}
			command := program + " local job.yaml --dir run --lanes=1 --workers=1 "
			first := command + "--stop-at=2"
			if c.finishes {
				first = command
			}
			s.runShell("mkdir .data; echo 1 | tee .data/rows.txt .data/token .env best.txt; " + first)
			if c.want == "" {
				s.runShell(c.between + "; " + command)
				return
			}
			s.runShell(c.between + "; " + command + "2>error || test $? = 3")
			waiver := regexp.MustCompile(`To go on anyway: (.*)`).FindStringSubmatch(readFile(t, s.root+"/error"))
			if waiver == nil || !strings.Contains(waiver[1], "["+c.want+"]") {
				t.Fatalf("want only the objection %s: %s", c.want, readFile(t, s.root+"/error"))
			}
			s.runShell(c.between + "; " + command + waiver[1])
		})
	}
}

// TestHookSavesWhatTheLoadingReads repeats a script whose hook overwrites a model in native code.
func TestHookSavesWhatTheLoadingReads(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	const script = `import lightning, torch
from safetensors.torch import save_file
from torch import save

class Model(lightning.LightningModule):
    def __init__(self):
        super().__init__()
        self.layer = torch.nn.Linear(1, 1)

    def training_step(self, batch, _):
        return self.layer(batch).square().mean()

    def on_train_batch_end(self, *_):
        save_file(self.state_dict(), "last.safetensors")
        save(self.state_dict(), "last.pt")

    def configure_optimizers(self):
        return torch.optim.SGD(self.parameters(), 0.1)

for name in "last.safetensors", "last.pt":
    print(len(open(name, "rb").read()))
torch.manual_seed(0)
trainer = lightning.Trainer(max_steps=4, logger=False, enable_checkpointing=False)
trainer.fit(Model(), torch.utils.data.DataLoader(torch.rand(8, 1), 2))
`
	s := &study{T: t, root: t.TempDir()}
	noError(t, os.WriteFile(s.root+"/train.py", []byte(script), 0o644))
	command := "PATH=" + filepath.Dir(pythontest.Torch(t)) + ":$PATH " + program + " run --dir run "
	s.runShell("touch last.safetensors last.pt; " + command + "train.py >printed 2>&1")
	if readFile(t, s.root+"/last.safetensors") == "" || readFile(t, s.root+"/last.pt") == "" {
		t.Fatal("the hook has not saved the model")
	}
	s.runShell(command + "train.py >>printed 2>&1")
	if printed := readFile(t, s.root+"/printed"); strings.Contains(printed, "global variable") {
		t.Errorf("the patches count as the script's changes: %s", printed)
	}
}

// TestRefusedResumeOutdatesItsCache loses a cache, and resumes in a shell with another variable.
// The user's next run must not trust the cache that the refused loading has built from it.
func TestRefusedResumeOutdatesItsCache(t *testing.T) {
	t.Parallel()
	const cachesByTime = `import os, pathlib
rate, cache = os.environ["RATE"], pathlib.Path("rate.cache")
if not cache.exists() or cache.stat().st_mtime < os.path.getmtime(__file__):
    cache.write_text(rate)
print(cache.read_text())
`
	d, _ := startForPrograms(t)
	for name, resume := range map[string]string{
		"local":     "local --resume run --dir run --allow-programs --lanes=1 --workers=1",
		"submitted": "job submit job.yaml --resume run " + strings.Join(d.flags, " "),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := &study{T: t, root: filepath.Dir(writeProgram(t, cachesByTime+smallProgram, "steps: 4", ""))}
			s.runShell("RATE=1 " + program + " local job.yaml --dir run --lanes=1 --workers=1 --stop-at=2; rm rate.cache")
			s.runShell("RATE=2 " + program + " " + resume + " 2>error || test $? = 3")
			s.expectTexts(readFile(t, s.root+"/error"), "variable:RATE")
			s.runShell("RATE=1 " + pythontest.NumPy(t) + " train.py >printed")
			if got := readFile(t, s.root+"/printed"); got != "1\n" {
				t.Errorf("plain Python finds the rate %q, want 1", got)
			}
		})
	}
}

func TestWorkerWithAnotherCopyOfALargeFile(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	file := writeProgram(t, `open("phase.txt").read()`+smallProgram, "steps: 4", "")
	rows := strings.Repeat("0", 2<<20)
	d, willing := startForPrograms(t)
	willing.startIn("outdated", rows[:5000]+"1"+rows[5001:])
	noError(t, os.WriteFile(filepath.Dir(file)+"/phase.txt", []byte(rows), 0o644))
	s := &study{T: t, root: filepath.Dir(file)}
	s.runShell(program + " job submit job.yaml --key=study --wait " + strings.Join(d.flags, " ") + " || test $? = 3")
	expectFailure(t, exitcode.Input, "objection file:", append([]string{"job", "watch", "study"}, d.flags...)...)
	s.expectTexts(s.run(append([]string{"job", "show", "study"}, d.flags...)...), "all 24 examples, 1 array, 1 data file, 0 variables; each of them whole")
}

func TestCancelKeepsTheLastStep(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	const spins = "\nplain = gradient\ndef gradient(params, batch, step):\n    while step == 7: open('hung', 'w').close()\n    return plain(params, batch)"
	for name, code := range map[string]string{"training": "", "hung": spins} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d, willing := startForPrograms(t)
			mark := willing.startIn("only", "").cmd.Dir + "/hung"
			mustRun(t, append([]string{"job", "submit", writeProgram(t, smallProgram+code, "steps: 100000000", ""), "--key=study"}, d.flags...)...)
			noError(t, local.Poll(t.Context(), limit, "the job has made some steps", func(context.Context) (bool, error) {
				_, err := os.Stat(mark)
				return err == nil || d.showJob("study").Step > 7, nil
			}))
			s := &study{T: t}
			shown, j := s.run(append([]string{"job", "cancel", "study"}, d.flags...)...), d.showJob("study")
			if len(j.Checkpoints) == 0 || j.Checkpoints[len(j.Checkpoints)-1].Step != j.Step || j.Step < 7 || j.State != "cancelled" {
				t.Fatalf("the job is %s at step %d, with the checkpoints %v", j.State, j.Step, j.Checkpoints)
			}
			s.expectTexts(shown, fmt.Sprintf("cancelled; step %d is kept", j.Step))
			hours := fmt.Sprintf("%.4f", j.DeviceHours)
			s.expectTexts(s.run(append([]string{"job", "show", "study"}, d.flags...)...), "device hours  "+hours)
			s.expectTexts(s.run(append([]string{"usage", "--by=job"}, d.flags...)...), j.ID, hours)
			s.expectTexts(s.run(append([]string{"usage", "--by=person"}, d.flags...)...), hours)
		})
	}
}
