package releases

import (
	"encoding/json"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// recorded lists the versions whose archives TestRecord has written.
var recorded = []string{"c3b923f1", "8589448a"}

// TestRecordedVersions: today's binary continues the runs and the cluster of a release to the same
// bits, and its answers have all that those of the release had.
func TestRecordedVersions(t *testing.T) {
	slowtest.Mark(t)
	python, binary := pythontest.NumPy(t), filepath.Join(t.TempDir(), "ringleader")
	if out, err := exec.Command("go", "build", "-o", binary, "../../cmd/ringleader").CombinedOutput(); err != nil {
		t.Fatalf("build ringleader: %v\n%s", err, out)
	}
	for _, version := range recorded {
		open := func(t *testing.T, python string) (*site, *record) {
			s, r := newSite(t, binary, unpack(t, version), python), &record{}
			noError(t, json.Unmarshal([]byte(s.readFile("record.json")), r))
			return s, r
		}
		t.Run(version+"/runs", func(t *testing.T) {
			s, r := open(t, python)
			for dir, digest := range r.Digests {
				s.runCommand("checkpoint verify --all", dir)
				s.checkDigest(dir, digest)
			}
			for name := range planeJobs {
				s.checkDigest(s.resumeRun(name, name+"-half"), r.Digests[name])
			}
		})
		t.Run(version+"/PyTorch", func(t *testing.T) {
			s, r := open(t, pythontest.Torch(t))
			sameClass := r.TorchClass == s.describeTorchClass(pythontest.Torch(t))
			for _, name := range append([]string{"normalized"}, ownOptimizers...) {
				if r.Digests[name] == "" {
					continue // the program is newer than the release
				}
				if rest := s.resumeRun(name, name+"-half"); sameClass {
					s.checkDigest(rest, r.Digests[name])
				}
			}
		})
		t.Run(version+"/daily loop", func(t *testing.T) {
			if s, r := open(t, python); r.NextDay != "" {
				s.continueDailyLoop(r, s.describeClass(python) == r.Class)
			}
		})
		t.Run(version+"/cluster", func(t *testing.T) {
			s, r := open(t, python)
			s.runCommand("coordinator restore backup --data-dir restored")
			s.startCoordinator()
			s.checkAnswers(r)
			s.finishJobs(r, s.describeClass(python) == r.Class)
		})
	}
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
	dir = name + "-rest"
	var report struct {
		Generations []struct {
			FirstStep int64 `json:"first_step"`
		}
	}
	out := s.runCommand("local --lanes 1 --json - --job", name+".yaml", "--dir", dir, "--resume", from)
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
func (s *site) finishJobs(r *record, sameClass bool) {
	want := r.Digests["adamw"]
	s.startWorker("--label rack=new --label mode=failing")
	s.checkDigest(s.awaitEnd("waiting", "succeeded"), want)
	if sameClass {
		s.runCommand("job retry failed")
		s.checkDigest(s.awaitEnd("failed", "succeeded"), want)
	} else {
		s.checkDigest(s.resumeRun("adamw", s.awaitEnd("failed", "failed")), want)
	}
	if r.Answers["job show project --json"] != nil {
		s.finishProject(r, sameClass)
	}
}

// finishProject forks the job with a project as its owner, and repeats and finishes its sweep.
func (s *site) finishProject(r *record, sameClass bool) {
	if time.Now().Before(r.TokenExpires) {
		s.runCommand("job submit study/job.yaml --key longer --resume project --fork --set what.steps=34 --wait --token-file team.token")
	}
	if !sameClass {
		return // the jobs of the sweep were opened with the release's NumPy
	}
	s.runCommand(submitSweep, "--wait")
	var jobs []struct{ State string }
	noError(s.T, json.Unmarshal([]byte(s.runCommand("job list --sweep tune --json")), &jobs))
	if len(jobs) != 2 || jobs[0].State != "succeeded" || jobs[1].State != "succeeded" {
		s.Errorf("the repeated sweep has the jobs %+v, want two that have succeeded", jobs)
	}
}
