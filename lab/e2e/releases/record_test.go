package releases

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
)

var released = flag.String("record", "", "path of a released binary, whose archive TestRecord writes")

var recordsPinnerFormer = flag.Bool("pinnerformer", false, "TestRecord adds PinnerFormer's runs and data sets, which take 4 MB")

// record is what a release has said about the files of its archive.
type record struct {
	Class        string            // see describeClass
	Digests      map[string]string // state digests, by the folder of the run
	Answers      map[string]json.RawMessage
	Metrics      []string
	TokenExpires time.Time

	// Since 8589448a:
	TorchClass string // like Class, for the runs of torchJobs
	NextDay    string // see addNextDay

	// Since cabb23f5:
	Printed map[string]string // by script: see runScript

	// Since 43b9f943:
	Recommended []string // see recommendItems
	BestDigest  string   // of the job with the key "stopped"

	// Since a2736fc4:
	Marked   map[string]markedRun // by directory or job
	Removals *removals

	// Since 277d312f:
	Sequels map[string][]string // what each of sequels has observed
}

// halfway is a step in the middle of an epoch.
const halfway = 13

// recordedTorchJobs leaves out the jobs with dense.py, whose checkpoints are large.
var recordedTorchJobs = []string{"normalized", "scheduled", "tree", "sparse", "joint", "stream", "columns", "lightning", "transformers"}

// studyProgram is the program of a project. It reads a secret, and writes an output.
const studyProgram = `import os
from plane import dataset, gradient, init
def evaluate(params, config, outputs):
    (outputs / "greeting.txt").write_text(os.environ.get("GREETING", "").upper())
    return {"height": float(params["height"][0])}
`

const submitSweep = "job submit study/job.yaml --key tune --sweep what.seed=1,2 --set how.where.rack=new"

// TestRecord writes testdata/VERSION.tar.gz, with the runs, the cluster and the answers of a
// release. See the package comment.
func TestRecord(t *testing.T) {
	if *released == "" {
		t.Skip("only for a release: see the package comment")
	}
	if *recordsGPU {
		recordGPU(t)
		return
	}
	python, dir := pythontest.NumPy(t), t.TempDir()
	s := newSite(t, *released, dir, python)
	r := record{Class: s.describeClass(python), Digests: map[string]string{}, Printed: map[string]string{}}
	s.copyPrograms()
	s.recordPortableRuns()
	s.recordRestoredCluster()
	s.recordStoredFiles()
	s.recordWaivedRun()
	s.recordServedLog()
	s.recordMovedStores()
	if *recordsPinnerFormer {
		s.recordPinnerFormer(&r)
	}
	s.recordSequels(&r)
	for name := range planeJobs {
		s.recordRuns(&r, name, describePlaneJob(name))
	}
	s.recordRuns(&r, "validated", validatedJob)
	s.recordPendingEvaluations(&r)
	s.recordMarkedRuns(&r)
	s.recordCluster(&r)
	r.TorchClass = s.describeTorchClass(pythontest.Torch(t))
	if !t.Run("PyTorch", func(t *testing.T) { recordTorchJobs(t, dir, &r) }) {
		return
	}

	// The answers come from a restarted coordinator on a copy, as they will in later versions.
	copied := t.TempDir()
	noError(t, os.CopyFS(copied, os.DirFS(dir)))
	again := newSite(t, *released, copied, python)
	again.startCoordinator()
	r.Answers, r.Metrics = again.askAll(questions), again.listMetrics()
	text, err := json.Marshal(r)
	noError(t, err)
	s.writeFile("record.json", strings.ReplaceAll(string(text), copied, here))
	s.packArchive("")
}

// recordPinnerFormer leaves PinnerFormer's runs, with their data sets and embeddings.
func (s *site) recordPinnerFormer(r *record) {
	s.recordDailyLogs()
	s.recordFeatures()
	s.recordDailyLoop(r)
	s.recordItemIDs(r)
	s.recordItemVectors(r)
	s.recordNews(r)
	s.recordOrigins(r)
	s.recordLearnedScore(r)
	s.recordRemovals(r)
}

// recordTorchJobs records scripts and recordedTorchJobs side by side, since each starts slowly.
func recordTorchJobs(t *testing.T, dir string, r *record) {
	var mu sync.Mutex
	for _, name := range slices.Concat(scripts, recordedTorchJobs) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, own := newSite(t, *released, dir, pythontest.Torch(t)), record{Digests: map[string]string{}}
			if slices.Contains(scripts, name) {
				s.recordScript(&own, name)
			} else {
				s.recordRuns(&own, name, describeTorchJob(name))
			}
			mu.Lock()
			defer mu.Unlock()
			maps.Copy(r.Digests, own.Digests)
			maps.Copy(r.Printed, own.Printed)
		})
	}
}

// packArchive writes the site's files to testdata, under the commit of its binary and a suffix.
func (s *site) packArchive(suffix string) {
	_, commit, _ := strings.Cut(strings.Fields(s.runCommand("version"))[1], "+")
	archive := filepath.Join("testdata", commit+suffix+".tar.gz")
	out, err := exec.Command("tar", "-C", s.dir, "--sort=name", "--owner=0", "--group=0", "--numeric-owner",
		"--exclude=report.html", "--exclude=*.log", "--exclude=cache", "-czf", archive, ".").CombinedOutput()
	if err != nil {
		s.Fatalf("tar: %v\n%s", err, out)
	}
}

// recordRuns trains a job to its end in the folder NAME, and halfway in NAME-half.
func (s *site) recordRuns(r *record, name, job string) {
	s.writeFile(name+".yaml", job)
	for dir, stopAt := range map[string]int{name: 0, name + "-half": halfway} {
		s.runCommand(fmt.Sprintf("local --job %s.yaml --dir %s/%s --lanes 1 --set how.stop_at=%d", name, here, dir, stopAt))
		r.Digests[dir] = s.runCommand("checkpoint digest", dir)
	}
}

// recordCluster leaves a queue and three copies of the job adamw: one has succeeded, one has failed
// halfway, and one came over HTTP and waits for a label. A job with a project and a secret has
// succeeded and is kept, and a sweep of it waits too. One job is deleted. The processes are killed.
func (s *site) recordCluster(r *record) {
	s.writeFile("token", s.runCommand("token new"))
	const validity = 2 * 365 * 24 * time.Hour
	r.TokenExpires = time.Now().Add(validity)
	s.writeFile("team.token", s.runCommand("token issue --role submitter --name team --queue research --for", validity.String()))
	defer s.startCoordinator()()
	s.runCommand("queue set research --guarantee cpu=1 --limit cpu=2,cuda=16 --weight 4")

	stopWorker := s.startWorker("")
	s.runCommand("job submit adamw.yaml --key finished --token-file team.token --set how.time_limit=2h")
	s.awaitEnd("finished", "succeeded")
	noError(s.T, os.Mkdir(filepath.Join(s.dir, "study"), 0o755))
	s.writeFile("study/plane.py", s.readFile("plane.py"))
	s.writeFile("study/train.py", studyProgram)
	s.writeFile("study/job.yaml", fmt.Sprintf(jobFile, "{file: train.py, project: ., config: {points: 35}, shuffle: shard}", "{lr: 0.05}"))
	setSecret := s.newCommand(s.Context(), "secret set GREETING --token-file team.token")
	setSecret.Stdin = strings.NewReader("good morning")
	noError(s.T, setSecret.Run())
	s.runCommand("job submit study/job.yaml --key project --set how.secrets=[GREETING] --token-file team.token")
	s.awaitEnd("project", "succeeded")
	s.runCommand("job keep project")
	s.runCommand("job submit adamw.yaml --key deleted --wait")
	s.runCommand("job delete deleted")
	s.runCommand(submitSweep)
	s.recordContinuedJob(r)
	s.recordMarkedJobs(r)
	s.runCommand("job submit adamw.yaml --key failed --set how.where.mode=failing --set what.program.waive=[variable:FAIL_AT]")
	stopWorker()
	defer s.startWorker("--label mode=failing", fmt.Sprint("FAIL_AT=", halfway))()
	s.awaitEnd("failed", "failed")

	source, err := json.Marshal(s.readFile("plane.py"))
	noError(s.T, err)
	status, answer := s.callAPI("POST", "/v1/jobs", fmt.Sprintf(`{"job": {"how": {"where": {"rack": "new"}, "deadlines": {"hang": "1m"}},
		"what": {"program": {"file": "plane.py", "config": {"points": 35}, "shuffle": "shard", "source": %s},
		"optimizer": {"lr": 0.05}, "shards": 2, "examples_per_shard": 3, "steps": 30}}}`, source), "waiting")
	if status != http.StatusCreated {
		s.Fatalf("submit over HTTP: status %d: %s", status, answer)
	}
	s.runCommand("job set waiting how.priority=3 how.preempt=pause")
	s.runCommand("coordinator backup backup")
}
