package releases

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/cluster/local"
	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
)

var recordsGPU = flag.Bool("gpu", false, "TestRecord writes the archive of an emulated GPU")

const onGPU = " --set how.device=cuda --set how.deadlines.assemble=3m"

// gpuRecord is what a release has said about its cluster with an emulated GPU.
type gpuRecord struct {
	Python        string // see describePython
	ProgramDigest string // of an undisturbed run
	Jobs          map[string]shownJob
}

type shownJob struct {
	State, Reason string
	Step          int
	Events        []struct{ Kind, Time, Text string }
	Generations   []struct{ Members []string }
	Spec          struct{ How struct{ Store string } }
}

func newGPUSite(t *testing.T, binary, dir string) *site {
	s := newSite(t, binary, dir, pythontest.NumPy(t))
	s.environment = append(s.environment, "CUDA_VISIBLE_DEVICES=0")
	return s
}

// describePython returns the versions with which a program's job can continue.
func (s *site) describePython() string {
	_, versions, _ := strings.Cut(s.describeClass(pythontest.NumPy(s.T)), "\n")
	return versions
}

func (s *site) showJob(key string) (j shownJob) {
	s.Helper()
	noError(s.T, json.Unmarshal([]byte(s.runCommand("job show --json", key)), &j))
	return j
}

func (s *site) awaitJob(key string, ok func(shownJob) bool) {
	s.Helper()
	if err := local.Poll(s.Context(), limit, key, func(context.Context) (bool, error) { return ok(s.showJob(key)), nil }); err != nil {
		s.Fatalf("%v\n%s", err, s.runCommand("job show", key))
	}
}

// recordGPU writes testdata/VERSION-cuda.tar.gz: a cluster whose GPU has begun three jobs. A
// program has failed, one PinnerFormer is paused, and one runs when the worker is killed.
func recordGPU(t *testing.T) {
	s := newGPUSite(t, *released, t.TempDir())
	s.copyPrograms()
	s.importFirstDay()
	s.writeFile("program.yaml", describePlaneJob("adamw"))
	s.writeFile("shop.yaml", strings.NewReplacer("steps: 20", "steps: 40\n  precision: bfloat16", "every: 0", "every: 4").Replace(shopJob))
	s.runCommand("local program.yaml --workers 1 --dir calm" + onGPU)
	s.writeFile("token", s.runCommand("token new"))
	stopCoordinator, stopWorker := s.startCoordinator(), s.startWorker("--device cuda:0", fmt.Sprint("FAIL_AT=", halfway))
	s.runCommand("job submit program.yaml --key program --set what.program.waive=[variable:FAIL_AT]" + onGPU)
	s.awaitEnd("program", "failed")
	for _, key := range []string{"paused", "killed"} {
		s.runCommand("job submit shop.yaml --key " + key + onGPU)
		s.awaitJob(key, func(j shownJob) bool { return j.Step >= halfway })
		s.runCommand("job pause paused")
	}
	stopWorker()
	r := gpuRecord{s.describePython(), s.runCommand("checkpoint digest calm"), map[string]shownJob{}}
	for key, state := range map[string]string{"program": "failed", "paused": "paused", "killed": "running"} {
		if r.Jobs[key] = s.showJob(key); r.Jobs[key].State != state {
			t.Fatalf("job %s is %s, want %s", key, r.Jobs[key].State, state)
		}
	}
	stopCoordinator()
	text, err := json.Marshal(r)
	noError(t, err)
	s.writeFile("record.json", string(text))
	s.packArchive("-cuda")
}
