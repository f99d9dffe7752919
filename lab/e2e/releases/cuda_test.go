//go:build cuda

package releases

import (
	"encoding/json"
	"fmt"
	"os"
	"reflect"
	"strings"
	"testing"
)

// TestCUDAUpgrade: the jobs that version 0.7 has begun on a GPU end on a worker of another class.
// The program needs no move and keeps its bits. The others end as a resume of their stores does.
func TestCUDAUpgrade(t *testing.T) {
	binary := os.Getenv("RINGLEADER_CUDA")
	if binary == "" {
		t.Skip("RINGLEADER_CUDA is not set: run make test-cuda")
	}
	s, r := newGPUSite(t, binary, unpack(t, "cabb23f5-cuda")), gpuRecord{}
	s.environment = append(s.environment, "RINGLEADER_EMULATION=sums=whole") // another cuBLASLt too
	noError(t, json.Unmarshal([]byte(s.readFile("record.json")), &r))
	s.startCoordinator()
	for key, was := range r.Jobs {
		got := s.showJob(key)
		got.Reason, got.Step = was.Reason, was.Step // the leader's, and not in the log
		if !reflect.DeepEqual(got, was) {
			t.Errorf("job %s is\n%+v\nwas\n%+v", key, got, was)
		}
	}
	s.startWorker("--device cuda:0")
	s.awaitJob("killed", func(j shownJob) bool { return strings.Contains(j.Reason, "job resume moves it for good") })
	if s.describePython() == r.Python {
		s.runCommand("job retry program")
		s.checkDigest(s.awaitEnd("program", "succeeded"), r.ProgramDigest)
		if history := fmt.Sprint(s.showJob("program").Events); strings.Contains(history, "numerics class") {
			t.Errorf("the program has changed its class: %s", history)
		}
	}
	for _, key := range []string{"paused", "killed"} {
		s.runCommand("local shop.yaml --workers 1 --dir "+key+"-rest"+onGPU, "--resume", r.Jobs[key].Spec.How.Store)
		s.runCommand("job resume", key)
		s.checkDigest(s.awaitEnd(key, "succeeded"), s.runCommand("checkpoint digest", key+"-rest"))
		if history := fmt.Sprint(s.showJob(key).Events); !strings.Contains(history, "moved for good") {
			t.Errorf("the history of job %s lacks the move: %s", key, history)
		}
	}
}
