package releases

import (
	"encoding/json"
	"io"
	"math"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/checkpoints/safetensors"
	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/lab/e2e/internal/sample"
)

// recorded lists the versions whose archives TestRecord has written.
var recorded = []string{"c3b923f1", "8589448a", "a71bce78", "ba8c9354", "cabb23f5", "393ee192", "43b9f943", "a2736fc4", "277d312f", "8826288f", "d5c13a5f", "64daf739"}

// TestRecordedVersions: today's binary continues the runs and the cluster of a release to the same
// bits, and its answers have all that those of the release had. A sample trains only on the
// oldest archive, the newest and one more, and opens the others.
func TestRecordedVersions(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	newest := len(recorded) - 1
	trained := slices.Concat(recorded[:1], sample.Slice(t, 1, recorded[1:newest]), recorded[newest:])
	for _, version := range recorded {
		run := func(name string, python func(*testing.T) string, test func(s *site, r *record, python string)) {
			t.Run(version+"/"+name, func(t *testing.T) {
				t.Parallel()
				s, r := newSite(t, buildToday(t), unpack(t, version), python(t)), &record{}
				noError(t, json.Unmarshal([]byte(s.readFile("record.json")), r))
				s.isOtherClass = !haveSameBits(r.Class, s.describeClass(python(t)))
				test(s, r, python(t))
			})
		}
		if !slices.Contains(trained, version) {
			run("opened", pythontest.NumPy, func(s *site, r *record, _ string) {
				s.verifyRuns(r)
				s.openCluster(r)
			})
			continue
		}
		run("runs", pythontest.NumPy, func(s *site, r *record, _ string) {
			s.verifyRuns(r)
			for name := range planeJobs {
				s.checkResumed(r, name, true) // all machines agree on plane.py
			}
			if r.Digests["validated"] != "" {
				s.checkValidated(r)
			}
			if r.Digests["pending"] != "" {
				s.finishEvaluations(r)
			}
			if r.Marked != nil {
				s.continueMarkedRuns(r)
			}
			s.checkSequel(r, "portable")
			s.checkSequel(r, "waived")
		})
		run("PyTorch", pythontest.Torch, func(s *site, r *record, python string) {
			s.isOtherClass = !haveSameBits(r.TorchClass, s.describeTorchClass(python))
			for name := range torchJobs {
				if r.Digests[name] != "" {
					s.checkResumed(r, name, !s.isOtherClass)
				}
			}
		})
		run("scripts", pythontest.Torch, func(s *site, r *record, python string) {
			s.isOtherClass = !haveSameBits(r.TorchClass, s.describeTorchClass(python))
			for name := range r.Printed {
				s.resumeScript(r, name, !s.isOtherClass)
			}
		})
		run("recommender", pythontest.NumPy, func(s *site, r *record, python string) {
			sameBits, sameClass := !s.isOtherClass, r.Class == s.describeClass(python)
			if r.NextDay != "" {
				s.continueDailyLoop(r, sameBits)
			}
			if r.Digests["ids"] != "" {
				s.checkResumed(r, "ids", sameBits)
				s.runCommand("evaluate ids --data last --no-baselines")
			}
			if r.Digests["given"] != "" {
				s.useItemVectors(r, sameBits, sameClass)
			}
			if r.Digests["news"] != "" {
				s.useNews(r, sameBits, sameClass)
			}
			if r.Digests["narrow"] != "" {
				s.continueOrigins(r, sameBits)
			}
			if r.Recommended != nil {
				s.useLearnedScore(r)
			}
			if r.Removals != nil {
				s.keepRemovals(r)
			}
			s.checkSequel(r, "logs")
			s.checkSequel(r, "features")
			s.checkSequel(r, "served")
		})
		run("cluster", pythontest.NumPy, func(s *site, r *record, python string) {
			s.openCluster(r)
			s.finishJobs(r, !s.isOtherClass)
			s.checkSequel(r, "restored")
			s.checkSequel(r, "stored")
			s.checkSequel(r, "moved")
		})
	}
}

// kernelBuild finds the compiler and the hash of the CPU's kernels in the result of describeClass.
var kernelBuild = regexp.MustCompile(`gcc-[\d.]+-[0-9a-f]{8}\n`)

// haveSameBits tells whether this machine must reproduce a record's digests. The kernels of 0.9 to
// 0.13 have another compiler and hash than today's, but the same bits for programs and for
// PinnerFormer in float32.
func haveSameBits(recordedClass, class string) bool {
	return recordedClass == class || recordedClass == kernelBuild.ReplaceAllString(class, "gcc-12.2-e057c8a0\n")
}

// verifyRuns reads all checkpoints of the recorded runs.
func (s *site) verifyRuns(r *record) {
	for dir, digest := range r.Digests {
		s.runCommand("checkpoint verify --all", dir)
		s.checkDigest(dir, digest)
	}
}

// openCluster restores the backup, and checks the answers of a coordinator on the recorded log.
func (s *site) openCluster(r *record) {
	s.runCommand("coordinator restore backup --data-dir restored")
	s.startCoordinator()
	s.checkAnswers(r)
}

// checkResumed finishes the run that the release has left halfway, and compares it with the
// release's own end. Another class of machine rounds differently, so only the weights are compared
// there, and TestReleasedBits compares the bits.
func (s *site) checkResumed(r *record, name string, sameBits bool) {
	s.Helper()
	s.checkEnd(r, name, s.resumeRun(name, name+"-half"), sameBits)
}

// checkEnd compares the run in the folder rest with the release's run of the same job.
func (s *site) checkEnd(r *record, name, rest string, sameBits bool) {
	s.Helper()
	s.checkEndFrom(r, name, name+"-half", rest, sameBits)
}

// checkEndFrom is checkEnd for a run that was resumed from the checkpoint half.
func (s *site) checkEndFrom(r *record, name, half, rest string, sameBits bool) {
	s.Helper()
	if sameBits {
		s.checkDigest(rest, r.Digests[name])
	}
	// Rounding explains only a small part of the way that the weights went after the resumption.
	want := s.exportWeights(name)
	miss, way := measureDistance(s.T, s.exportWeights(rest), want), measureDistance(s.T, s.exportWeights(half), want)
	if !(miss < way/100) {
		s.Errorf("%s ends at a distance of %g from the release's weights, and was resumed at one of %g", name, miss, way)
	}
}

// checkValidated resumes a run after its best validation. It must stop where the release did, so
// the checkpoint still tells how long the metric has not improved.
func (s *site) checkValidated(r *record) {
	s.Helper()
	s.checkResumed(r, "validated", true)
	for run, want := range map[string]int{"validated/step-best": validatedBest, "validated-rest": validatedEnd} {
		var shown struct{ Step int }
		noError(s.T, json.Unmarshal([]byte(s.runCommand("checkpoint show --json", run)), &shown))
		if shown.Step != want {
			s.Errorf("%s is at step %d, want %d", run, shown.Step, want)
		}
	}
}

// exportWeights returns the float32 tensors of a run, one after the other.
func (s *site) exportWeights(run string) (weights []float32) {
	s.Helper()
	out := filepath.Base(run) + ".safetensors"
	s.runCommand("checkpoint export", run, "--out", out)
	file := strings.NewReader(s.readFile(out))
	tensors, err := safetensors.NewReader(file, file.Size())
	noError(s.T, err)
	for _, entry := range tensors.Entries() {
		if entry.Type != safetensors.F32 {
			noError(s.T, tensors.Copy(io.Discard))
			continue
		}
		values := make(safetensors.Float32s, entry.Len())
		noError(s.T, tensors.Read(values))
		weights = append(weights, values...)
	}
	return weights
}

func measureDistance(t *testing.T, a, b []float32) float64 {
	t.Helper()
	if len(a) != len(b) {
		t.Fatalf("%d weights, want %d", len(a), len(b))
	}
	var squares float64
	for i := range a {
		squares += math.Pow(float64(a[i]-b[i]), 2)
	}
	return math.Sqrt(squares)
}

func (s *site) checkDigest(run, want string) {
	s.Helper()
	if got := s.runCommand("checkpoint digest", run); got != want {
		s.Errorf("%s: state digest %q, was %q", run, got, want)
	}
}

// resumeRun trains a job from a store that is halfway, and returns the folder of the new run.
func (s *site) resumeRun(name, from string) (dir string) {
	s.Helper()
	return s.continueRun(name, "--resume "+from)
}

// continueRun is resumeRun for any flags that lead to a checkpoint which is halfway.
func (s *site) continueRun(name, flags string) (dir string) {
	s.Helper()
	dir = name + "-rest"
	var report struct {
		Generations []struct {
			FirstStep int64 `json:"first_step"`
		}
	}
	out := s.runCommand("local --lanes 1 --json - "+flags, "--job", name+".yaml", "--dir", dir)
	noError(s.T, json.Unmarshal([]byte(out), &report))
	if len(report.Generations) == 0 || report.Generations[0].FirstStep != halfway {
		s.Errorf("%s: generations %+v, want the first at step %d", name, report.Generations, halfway)
	}
	return dir
}

func (s *site) checkAnswers(r *record) {
	asked := slices.DeleteFunc(slices.Clone(questions), func(q question) bool { return r.Answers[q.ask] == nil })
	answers := s.askAll(asked)
	for _, q := range asked {
		if lost := q.findLost(s.T, r.Answers[q.ask], answers[q.ask]); len(lost) > 0 {
			s.Errorf("the answer to %q has lost:\n%s", q.ask, strings.Join(lost, "\n"))
		}
	}
	metrics := s.listMetrics()
	for _, metric := range r.Metrics {
		if !slices.Contains(metrics, metric) {
			s.Errorf("/metrics has lost %s", metric)
		}
	}
	if log := s.runCommand("job logs finished"); !strings.Contains(log, "the plane was evaluated") {
		s.Errorf("job logs has lost what the program printed:\n%s", log)
	}
	if time.Now().Before(r.TokenExpires) {
		s.runCommand("job list --token-file team.token")
	}
}

// finishJobs trains the jobs that the release has left. A job that has begun takes only workers of
// its numerics class; in another class, it continues from its store as
// docs/guides/cluster/upgrading.md says.
func (s *site) finishJobs(r *record, sameBits bool) {
	want := r.Digests["adamw"]
	s.startWorker("--label rack=new --label mode=failing")
	s.checkDigest(s.awaitEnd("waiting", "succeeded"), want)
	if sameBits {
		s.runCommand("job retry failed")
		s.checkDigest(s.awaitEnd("failed", "succeeded"), want)
	} else {
		s.checkDigest(s.resumeRun("adamw", s.awaitEnd("failed", "failed")), want)
	}
	if r.Answers["job show project --json"] != nil {
		s.finishProject(r, sameBits)
	}
	if r.BestDigest != "" {
		s.finishContinuedJob(r, sameBits)
	}
	if r.Marked != nil {
		s.finishMarkedJobs(r)
	}
}

// finishProject forks the job with a project as its owner, and repeats and finishes its sweep.
func (s *site) finishProject(r *record, sameBits bool) {
	if time.Now().Before(r.TokenExpires) {
		s.runCommand("job submit study/job.yaml --key longer --resume project --fork --set what.steps=34 --wait --token-file team.token")
		if r.Answers["secret list --json"] != nil {
			s.useSecret()
		}
	}
	if !sameBits {
		return // the jobs of the sweep were opened with the release's NumPy
	}
	s.runCommand(submitSweep, "--wait")
	var jobs []struct{ State string }
	noError(s.T, json.Unmarshal([]byte(s.runCommand("job list --sweep tune --json")), &jobs))
	if len(jobs) != 2 || jobs[0].State != "succeeded" || jobs[1].State != "succeeded" {
		s.Errorf("the repeated sweep has the jobs %+v, want two that have succeeded", jobs)
	}
}

// useSecret trains a job with the secret that the release has stored, and deletes the job.
func (s *site) useSecret() {
	const team = " --token-file team.token"
	s.runCommand("job submit study/job.yaml --key greeted --set how.secrets=[GREETING] --wait" + team)
	s.runCommand("job outputs greeted --dir greeted" + team)
	if got := s.readFile("greeted/greeting.txt"); got != "GOOD MORNING" {
		s.Errorf("the program has made %q of the secret", got)
	}
	s.runCommand("job delete greeted" + team)
	if _, err := s.tryCommand("job show deleted"); err == nil {
		s.Error("the job that the release has deleted is back")
	}
}
