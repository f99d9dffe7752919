package releases

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ringleader-dev/ringleader/cluster/local"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// noise has a gradient of 1.2 MB, which is cut into pieces between machines.
const noise = `
import os, time
import numpy as np

def dataset(config):
    return np.arange(1000)

def init(config):
    return {"w": np.zeros(300_000, np.float32)}

def gradient(params, batch):
    time.sleep(float(os.environ.get("CI_PAUSE", 0)))
    return 1.0, {"w": params["w"] + np.random.default_rng(batch[0]).random(300_000, np.float32)}
`

const noiseJob = `what: {program: {file: noise.py}, shards: 4, examples_per_shard: 2, steps: 100000}
how: {workers: {max: 4}, deadlines: {hang: 1m, assemble: 2m}}
`

var machineCount atomic.Int32

// addMachines makes two network namespaces with a link between them, at 10.7.0.1 and 10.7.0.2.
func addMachines(t *testing.T) (names [2]string) {
	if _, err := exec.LookPath("ip"); err != nil || os.Geteuid() != 0 {
		t.Skip("network namespaces need root and iproute2")
	}
	ip := func(format string, args ...any) {
		if out, err := exec.Command("ip", strings.Fields(fmt.Sprintf(format, args...))...).CombinedOutput(); err != nil {
			t.Fatalf("ip %s: %v\n%s", format, err, out)
		}
	}
	first := machineCount.Add(2)
	for i := range names {
		names[i] = fmt.Sprintf("ringleader-%d-%d", os.Getpid(), first+int32(i))
		ip("netns add %s", names[i])
		t.Cleanup(func() { ip("netns del %s", names[i]) })
	}
	ip("-n %s link add port type veth peer name port netns %s", names[0], names[1])
	for i, name := range names {
		ip("-n %s addr add 10.7.0.%d/24 dev port", name, i+1)
		ip("-n %s link set port up", name)
		ip("-n %s link set lo up", name)
	}
	return names
}

// moveTo returns a copy of the site whose commands run on a machine, with that host name.
func (s site) moveTo(machine string) *site {
	s.prefix = []string{"ip", "netns", "exec", machine, "unshare", "--uts", "sh", "-c", `hostname "$0" && exec "$@"`, machine}
	// With a core for each flow, a link uses all flows even if the network keeps up.
	s.environment = slices.Concat(s.environment, []string{"RINGLEADER_COORDINATORS=10.7.0.1:7600", "GOMAXPROCS=8"})
	return &s
}

// watchedJob is what `job show` has last said about the job with the key "gang".
type watchedJob struct {
	head        *site
	State       string
	Step        int
	Generations []struct {
		Members   []string
		FirstStep int `json:"first_step"`
	}
	Checkpoints []struct{ Step int }
	Events      []struct{ Text string }
	Spec        struct{ How struct{ Store string } }
}

func (j *watchedJob) await(what string, ok func() bool) {
	j.head.Helper()
	polls := 0
	err := local.Poll(j.head.Context(), limit, what, func(context.Context) (bool, error) {
		if polls++; polls%10 != 1 { // each look starts a process
			return false, nil
		}
		return json.Unmarshal([]byte(j.head.runCommand("job show gang --json")), j) == nil && ok(), nil
	})
	if err != nil {
		j.head.Fatalf("%v\n%s", err, j.head.runCommand("job show gang"))
	}
}

// awaitSteps waits until these members, in the order of their names, have made some steps, and the
// history has a note.
func (j *watchedJob) awaitSteps(members, note string) {
	j.head.Helper()
	j.await(members+" train", func() bool {
		n := len(j.Generations)
		return n > 0 && strings.Join(slices.Sorted(slices.Values(j.Generations[n-1].Members)), " ") == members &&
			j.Step > j.Generations[n-1].FirstStep+2 && strings.Contains(fmt.Sprint(j.Events), note)
	})
}

// TestGangOnMachines: workers of the last release and of today share a gang on two machines. After
// a join the gang has two levels, and then it loses a machine. The bits are those of the release on
// one worker.
func TestGangOnMachines(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	old, today := shareFolder(t)
	machines := addMachines(t)
	old.writeFile("noise.py", noise)
	old.writeFile("job.yaml", noiseJob)
	old.writeFile("token", old.runCommand("token new"))
	head := today.moveTo(machines[0])
	head.startDaemon("coordinator --data-dir coordinator --bind 10.7.0.1:7600 --stores " + here + "/jobs")
	start := func(s *site, machine int, id string) (kill func()) {
		return s.moveTo(machines[machine]).startWorker("--id "+id+" --dir "+id, "CI_PAUSE=0.2")
	}
	job := &watchedJob{head: head}

	start(today, 0, "a0")
	start(old, 0, "a1")
	killB0 := start(today, 1, "b0")
	head.runCommand("job submit job.yaml --key gang")
	job.awaitSteps("a0 a1 b0", "")
	killB1 := start(old, 1, "b1")
	job.awaitSteps("a0 a1 b0 b1", "a gang of 4 workers on 2 machines sums gradients in two levels")
	killB0()
	killB1()
	job.awaitSteps("a0 a1", "")
	head.runCommand("job pause gang")
	job.await("the job is paused", func() bool { return job.State == "paused" })

	old.runCommand("local job.yaml --dir alone --workers 1 --stop-at", fmt.Sprint(job.Step))
	today.checkDigest(job.Spec.How.Store, old.runCommand("checkpoint digest alone"))
}
