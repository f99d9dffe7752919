package releases

import (
	"crypto/sha256"
	"encoding/hex"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/atomicfile"
	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

var selectedJobs = flag.String("jobs", "", "the jobs of TestReleasedBits, with blanks between them (default: all)")

// exact24Job has a gradient of several MiB.
var exact24Job = strings.NewReplacer(
	"width: 16, dim: 16, item_hidden: 16", "width: 64, dim: 64, item_hidden: 8192",
	"steps: 20", "steps: 20\n  reduction: exact24",
).Replace(shopJob)

var comparedJobs = map[string]struct {
	job    string // empty for one of scripts
	python func(*testing.T) string
}{
	"dense":        {describeTorchJob("dense"), pythontest.Torch},
	"own":          {describeTorchJob("own"), pythontest.Torch},
	"sparse":       {describeTorchJob("sparse"), pythontest.Torch},
	"joint":        {describeTorchJob("joint"), pythontest.Torch},
	"stream":       {describeTorchJob("stream"), pythontest.Torch},
	"columns":      {describeTorchJob("columns"), pythontest.Torch},
	"lightning":    {describeTrainerJob("lightning"), pythontest.Torch},
	"transformers": {describeTrainerJob("transformers"), pythontest.Torch},
	"validated":    {validatedJob, pythontest.NumPy},
	"jax":          {describeTorchJob("tree"), pythontest.Torch},
	"numpy":        {describePlaneJob("sgd"), pythontest.NumPy},
	"pinnerformer": {shopJob, pythontest.NumPy},
	"exact24":      {exact24Job, pythontest.NumPy},

	"installed_script":    {"", pythontest.Torch},
	"lightning_script":    {"", pythontest.Torch},
	"transformers_script": {"", pythontest.Torch},
}

// TestReleasedBits trains each kind of job with the last release, with today's code, and with a
// gang of both. All three run on this machine, so their bits must be equal on any processor. The
// two may have different numerics classes, so the gang of a built-in job needs what.mixed: allow.
func TestReleasedBits(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	release := os.Getenv("RINGLEADER_RELEASED")
	if release == "" {
		t.Skip("RINGLEADER_RELEASED does not name a build of the last release; make test-bits sets it")
	}
	names := strings.Fields(*selectedJobs)
	if len(names) == 0 {
		names = slices.Sorted(maps.Keys(comparedJobs))
	}
	for _, name := range names {
		c, ok := comparedJobs[name]
		if !ok {
			t.Fatalf("-jobs %s: want some of %s", name, slices.Sorted(maps.Keys(comparedJobs)))
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			old := newSite(t, release, t.TempDir(), c.python(t))
			today := newSite(t, buildToday(t), old.dir, c.python(t))
			old.copyPrograms()
			if c.job == "" {
				compareScript(old, today, name, c.python(t))
				return
			}
			old.writeFile("job.yaml", c.job)
			if c.job == shopJob || c.job == exact24Job {
				old.writeFile("job.yaml", strings.Replace(c.job, "what:\n", "what:\n  mixed: allow\n", 1))
				old.importFirstDay()
			}
			want := old.recallResult(c.python(t), fiveShards, func() string {
				return old.runCommand("checkpoint digest", old.trainAlone("old"))
			})
			if today.checkDigest(today.trainAlone("today"), want); t.Failed() {
				return // a gang would wait in vain for two workers that agree
			}
			today.checkDigest(trainTogether(old, today, "job.yaml"+fiveShards), want)
		})
	}
}

// recallResult returns what train gives with the release. It keeps that beside the release's
// binary, under a hash of the training's arguments, the site's files, the processor and the Python.
func (s *site) recallResult(python, arguments string, train func() string) string {
	s.Helper()
	const script = `import sys, importlib.metadata as m
print(sys.version, sorted(f"{d.name} {d.version}" for d in m.distributions()))
print(sorted({line for line in open("/proc/cpuinfo") if line.startswith(("model", "flags"))}))`
	machine, err := exec.CommandContext(s.Context(), python, "-c", script).Output()
	noError(s.T, err)
	key := sha256.New()
	fmt.Fprintln(key, s.runCommand("version"), string(machine), arguments)
	noError(s.T, fs.WalkDir(os.DirFS(s.dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			fmt.Fprintf(key, "%q %q\n", name, s.readFile(name))
		}
		return err
	}))
	file := filepath.Join(s.binary+".digests", hex.EncodeToString(key.Sum(nil)))
	if result, err := os.ReadFile(file); err == nil {
		return string(result)
	}
	result := train()
	if os.MkdirAll(filepath.Dir(file), 0o755) == nil { // the folder may be read-only
		noError(s.T, atomicfile.WriteFile(file, []byte(result), 0o644))
	}
	return result
}

// fiveShards cannot be divided evenly between two workers, nor between two lanes.
const fiveShards = " --set what.shards=5"

// describeTrainerJob gives a trainer the batch size of fiveShards.
func describeTrainerJob(name string) string {
	return strings.Replace(describeTorchJob(name), ".py", ".py, config: {batch: 15}", 1)
}

// trainAlone trains job.yaml in one lane, and returns the folder of the run.
func (s *site) trainAlone(dir string) string {
	s.Helper()
	s.runCommand("local job.yaml --lanes 1 --dir " + dir + fiveShards)
	return dir
}

// trainTogether trains a job in a cluster that is halfway through an upgrade: the coordinator
// and one of two workers are today's, the other worker and the client are old. It returns the
// job's store.
func trainTogether(old, today *site, job string) string {
	today.Helper()
	today.writeFile("token", today.runCommand("token new"))
	today.startCoordinator()
	old.environment = today.environment
	old.startWorker("--dir old-worker")
	today.startWorker("--lanes 2")
	old.runCommand("job submit --key both --set how.workers.min=2 --set how.workers.max=2 " + job)
	return today.awaitEnd("both", "succeeded")
}

// TestMoveToTodaysClass follows the upgrade step for a built-in job that the last release has
// begun. If the class is the same, the job needs no such step. In float32, it ends with the
// release's bits.
func TestMoveToTodaysClass(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	old, today := shareFolder(t)
	old.importFirstDay()
	old.writeFile("job.yaml", strings.NewReplacer("steps: 20", "steps: 1000000", "every: 0", "every: 20").Replace(shopJob))
	today.writeFile("token", today.runCommand("token new"))
	today.startCoordinator()
	old.environment = today.environment
	killOld := old.startWorker("--id old --dir old-worker")
	old.runCommand("job submit job.yaml --key gang")
	job := &watchedJob{head: today}
	job.await("the job has a checkpoint", func() bool { return len(job.Checkpoints) > 0 })
	killOld()

	today.startWorker("--id new --dir new-worker")
	reason := ""
	if python := pythontest.NumPy(t); old.describeClass(python) != today.describeClass(python) {
		today.awaitJob("gang", func(j shownJob) bool { return strings.Contains(j.Reason, "job resume moves it for good") })
		today.runCommand("job resume gang")
		reason = "numerics class"
	}
	job.awaitSteps("new", reason)
	today.runCommand("job pause --wait gang")
	job.await("the job is paused", func() bool { return job.State == "paused" })
	old.runCommand("local job.yaml --dir alone --workers 1 --stop-at", fmt.Sprint(job.Step))
	today.checkDigest(job.Spec.How.Store, old.runCommand("checkpoint digest alone"))
}
