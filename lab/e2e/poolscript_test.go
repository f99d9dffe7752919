package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// scripts/deploy/slurm-pool.sh tests pool.sh with a real Slurm, which has a single cluster. Here
// shell functions record the calls.
const callPoolTwice = `
ringleader() { [[ $* = *"--max 2"* ]] && echo 5; }
sbatch() { echo "$*" >> calls; wc -l < calls; }
squeue() { echo "CLUSTER: $WHERE"; [ "${SLURM_CLUSTERS:-}" != "$WHERE" ] || awk '{print NR, "PENDING Priority"}' calls; }
export -f ringleader sbatch squeue
export RINGLEADER_COORDINATORS=127.0.0.1:1 RINGLEADER_TOKEN_FILE=calls RINGLEADER_WORKER_KEY=calls
export RINGLEADER_POOL_DIR=. RINGLEADER_POOL_MAX=2 RINGLEADER_DEVICE=cuda
touch calls
"$@" && "$@" && cat calls
`

func TestPoolScriptReadsTheFlagsOfSbatch(t *testing.T) {
	script, err := filepath.Abs("../../deploy/slurm/pool.sh")
	noError(t, err)
	for _, c := range []struct {
		flags, cluster string
		addsGPU        bool
	}{
		{"--gres-flags=enforce-binding --clusters=gpu", "gpu", true},
		{"--gres scratch:10G -M gpu", "gpu", true},
		{"--gres=gpumem:20g -Ma,b", "b", true},
		{"--gres tmp:1,gpu:h100:1 --cluster gpu", "gpu", false},
		{"--tres-per-task=gres/gpu=1", "", false},
		{"-G1", "", false},
	} {
		cmd := exec.CommandContext(t.Context(), "bash", append([]string{"-c", callPoolTwice, "-", script}, strings.Fields(c.flags)...)...)
		cmd.Dir = t.TempDir()
		cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "WHERE=" + c.cluster}
		output, err := cmd.CombinedOutput()
		out := string(output)
		if err != nil || strings.Count(out, "submitted") != 2 || !strings.Contains(out, "2 pending: Priority") ||
			strings.Contains(out, "--gpus-per-task=1") != c.addsGPU {
			t.Errorf("%+v: %v\n%s", c, err, out)
		}
	}
}

// callPoolAndWorker calls pool.sh, and runs the job that it submits. It prints the arguments of
// `worker wanted` and of the worker.
const callPoolAndWorker = `
ringleader() { echo "$*" >&2; echo 1; }
sbatch() { SLURM_JOB_ID=1 bash "${@: -2}" >/dev/null 9>&- && echo 1; }
srun() { "$@"; }
squeue() { :; }
export -f ringleader sbatch srun squeue
export RINGLEADER_COORDINATORS=127.0.0.1:1 RINGLEADER_TOKEN_FILE=key RINGLEADER_WORKER_KEY=key
export RINGLEADER_POOL_DIR=. RINGLEADER_SCRATCH=$PWD
touch key
"$@"
`

// Pools with the default name differ in the label pool-id, which their workers have too.
func TestPoolScriptSendsAnIdentity(t *testing.T) {
	script, err := filepath.Abs("../../deploy/slurm/pool.sh")
	noError(t, err)
	readID := func(site string, flags ...string) string {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), "bash", append([]string{"-c", callPoolAndWorker, "-", script}, flags...)...)
		cmd.Dir = site
		cmd.Env = []string{"PATH=" + os.Getenv("PATH")}
		out, err := cmd.CombinedOutput()
		ids := regexp.MustCompile(`pool-id=\w+`).FindAllString(string(out), -1)
		if err != nil || len(ids) != 2 || ids[0] != ids[1] {
			t.Fatalf("expected one id in the query and the worker: %v\n%s", err, out)
		}
		return ids[0]
	}
	east, west := t.TempDir(), t.TempDir()
	id := readID(east, "--clusters=a,b")
	if again := readID(east, "--mem=1G", "-M", "b,a"); again != id {
		t.Errorf("the pool had %s, and now has %s", id, again)
	}
	if readID(west, "--clusters=a,b") == id {
		t.Errorf("two sites have %s", id)
	}
	if readID(east, "--clusters=c") == id {
		t.Errorf("pools on different clusters have %s", id)
	}
}
