package releases

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
)

// lineFiles is a project whose program reads a module, a file of settings and, when it evaluates,
// one more module. It computes in integers, so its digests are the same on any processor.
var lineFiles = map[string]string{
	"settings.json":   `{"offset": "2"}`,
	"lab/__init__.py": "",
	"lab/score.py":    "def distance(w):\n    return abs(float(w[2]) - 0.5)\n",
	"lab/rows.py": `import numpy as np

def make(offset):
    x = np.arange(24000).reshape(6000, 4) ** 3 % 251 % 7 - 3
    return list(zip(x, x @ [1, -2, 3, offset]))
`,
	"line.py": `import dataclasses, json, pathlib
import numpy as np
from lab import rows

@dataclasses.dataclass
class Settings:
    offset: int = 0

# The annotation converts the value only if it is a type, which what.program.corrections decides.
text = json.loads((pathlib.Path(__file__).parent / "settings.json").read_text())["offset"]
OFFSET = dataclasses.fields(Settings)[0].type(text)

def dataset(config):
    return rows.make(OFFSET)

def init(config):
    return {"w": np.zeros(4, np.float32)}

def gradient(params, batch):
    x, y = batch
    error = x @ np.rint(params["w"] * 64).astype(np.int64) - 64 * y
    return (error**2).sum() / 8192, {"w": np.float32(x.T @ error / 64)}

def evaluate(params, config):
    from lab import score
    return {"distance": score.distance(params["w"])}
`,
	"line.yaml": `what:
  program: {file: line.py, shuffle: none}
  steps: 60
  shards: 2
  examples_per_shard: 50
  mixed: allow
  optimizer: {lr: 0.05, warmup: 0, schedule: constant}
how:
  evaluate: {every: 10}
  checkpoint: {every: 10, keep: 1, keep_best: 1, best: {min: distance}}
  deadlines: {hang: 2m, assemble: 5m}
`,
}

const pruneNights = "checkpoint prune " + here + "/jobs/nightly --keep-runs 1 --yes"

// recordStoredFiles leaves a whole and a half run of lineFiles, and a coordinator with a pruned
// store of three nights, a paused job, and an ended job that has moved to another queue. It removes
// the project's folder, so only the stored files can finish the runs.
func (s *site) recordStoredFiles() {
	c := s.enterFolder("stored")
	c.enterFolder("study/lab")
	for name, text := range lineFiles {
		c.writeFile("study/"+name, text)
	}
	c.commitFolder("study") // a job stores settings.json because git tracks it
	const train = "local study/line.yaml --lanes 1 --dir " + here
	c.runCommand(train + "/whole")
	c.runCommand(train + "/half --stop-at 30")

	c.writeFile("token", c.runCommand("token new"))
	defer c.startCoordinator()()
	stopWorker := c.startWorker("")
	const submit = "job submit study/line.yaml --set how.store=" + here + "/jobs/"
	c.runCommand(submit + "nightly --key night-1 --wait")
	c.runCommand(submit + "nightly --key night-2 --wait --start-from night-1")
	c.runCommand(submit + "nightly --key night-3 --wait --start-from night-2")
	c.runCommand("job keep night-2")
	c.runCommand(pruneNights)
	c.runCommand(submit + "line --key begun --wait --set how.stop_at=30")
	stopWorker()

	c.runCommand(submit + "line --key paused")
	c.runCommand("job pause paused")
	c.runCommand(submit + "moved --key moved")
	c.runCommand("job cancel moved")
	c.runCommand("queue set team --share")
	c.runCommand("job set moved how.queue=team")
	c.runCommand("coordinator backup backup")
	noError(s.T, os.RemoveAll(filepath.Join(c.dir, "study")))
	noError(s.T, os.RemoveAll(filepath.Join(c.dir, "worker"))) // it has a copy of the files
}

// commitFolder makes a git repository of a folder, with all its files in one commit.
func (s *site) commitFolder(name string) {
	s.Helper()
	const script = "git init -q && git add . && git -c user.name=ada -c user.email=ada@example.invalid commit -qm first"
	cmd := exec.CommandContext(s.Context(), "sh", "-c", script)
	cmd.Dir = filepath.Join(s.dir, name)
	if out, err := cmd.CombinedOutput(); err != nil {
		s.Fatalf("git: %v\n%s", err, out)
	}
}

// continueStoredFiles is the sequel of recordStoredFiles.
func (s *site) continueStoredFiles() []string {
	c := s.enterFolder("stored")
	c.runCommand("checkpoint verify --all jobs/nightly")
	c.runCommand("checkpoint export whole --out whole.safetensors")
	observed := []string{
		c.runCommand("checkpoint digest whole"),
		c.selectValues(c.runCommand("runs explain whole --step 45 --allow-programs --json"), `^\.(step|verified|recorded_loss)$`),
		c.observeTraining("local --lanes 1 --workers 2 --allow-programs --resume half --dir " + here + "/half"),
		c.runCommand("checkpoint digest half/step-best"),
	}

	c.runCommand("coordinator restore backup --data-dir again")
	stop := c.startCoordinator("--data-dir again")
	observed = append(observed, c.observeStoredJobs()...)
	stop()

	defer c.startCoordinator()()
	observed = append(observed, c.observeStoredJobs()...)
	c.runCommand(pruneNights)
	defer c.startWorker("")()
	c.runCommand("job resume paused")
	c.awaitEnd("paused", "succeeded")
	c.runCommand("job download begun --dir downloaded")
	return append(observed,
		c.runCommand("checkpoint digest night-2"),
		c.runCommand("checkpoint digest jobs/nightly"),
		regexp.MustCompile(`started at step \d+`).FindString(c.runCommand("job show paused")),
		c.runCommand("checkpoint digest paused"),
		c.readFile("downloaded/lab/score.py"),
	)
}

// observeStoredJobs returns what the coordinator knows of a pruned job, of one with stored files,
// and of one that has moved.
func (s *site) observeStoredJobs() (observed []string) {
	const fields = `^\.(id|key|run|state|queue|job_digest|stored_files|git_commit|best\.(step|state_digest)|` +
		`checkpoints\[\d+\]\.(step|state_digest)|events\[\d+\]\.(kind|time))$`
	for _, key := range []string{"night-1", "begun", "moved"} {
		observed = append(observed, s.selectValues(s.runCommand("job show --json", key), fields))
	}
	return observed
}

// notedLine follows line.py. It reads a variable, and a file that the job waives.
const notedLine = `
import os
OFFSET += int(os.environ["SHIFT"])
print(pathlib.Path("note.txt").read_text())
`

// recordWaivedRun leaves a half run whose waived file has changed, and whose modules are gone.
func (s *site) recordWaivedRun() {
	c := s.enterFolder("waived")
	c.environment = append(c.environment, "SHIFT=1")
	c.enterFolder("study/lab")
	for name, text := range lineFiles {
		c.writeFile("study/"+name, text)
	}
	c.writeFile("study/line.py", lineFiles["line.py"]+notedLine)
	c.commitFolder("study")
	c.writeFile("note.txt", "monday") // outside of the repository, so the job does not store it
	c.runCommand("local study/line.yaml --lanes 1 --stop-at 30 --set what.program.waive=[file:../note.txt] --dir " + here + "/half")
	c.writeFile("note.txt", "tuesday")
	for _, name := range []string{".git", "lab", "line.py"} {
		noError(s.T, os.RemoveAll(filepath.Join(c.dir, "study", name)))
	}
}

// continueWaivedRun is the sequel of recordWaivedRun.
func (s *site) continueWaivedRun() []string {
	c := s.enterFolder("waived")
	c.environment = append(c.environment, "SHIFT=1")
	return []string{c.observeTraining("local --lanes 1 --allow-programs --resume half --dir " + here + "/half")}
}
