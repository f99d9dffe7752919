package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/ringleader-dev/ringleader/dataset/synth"
	"github.com/ringleader-dev/ringleader/lab/e2e/internal/binarytest"
)

// program is the path of the binary under test.
var program string

// cudaVariable is the environment variable that names a binary with the CUDA backend. The tests
// then use that binary, and tests on a GPU run too.
const cudaVariable = "RINGLEADER_CUDA"

func TestMain(m *testing.M) {
	var dir string
	var err error
	if program = os.Getenv(cudaVariable); program == "" {
		program, dir, err = binarytest.Build()
	}
	remove := func(code int) {
		if err = errors.Join(err, os.RemoveAll(dir)); err != nil {
			fmt.Fprintln(os.Stderr, err)
			code = 1
		}
		os.Exit(code)
	}
	if err != nil {
		remove(1)
	}
	goleak.VerifyTestMain(m, goleak.Cleanup(func(code int) {
		if code != 0 && goleak.Find() == nil {
			fmt.Println("no goroutine has leaked") // so .ci/ledger.py repeats only the failed tests
		}
		remove(code)
	}))
}

// limit bounds the time of one command.
var limit = 3 * time.Minute

// mustRun runs ringleader and returns its standard output. A failure of the command fails the test.
func mustRun(t *testing.T, args ...string) string {
	t.Helper()
	stdout, stderr, err := runProgram(t, args...)
	if err != nil {
		t.Fatalf("ringleader %s: %v\n%s", strings.Join(args, " "), err, stderr)
	}
	return stdout
}

// runProgram runs ringleader and returns its output and its error.
func runProgram(t *testing.T, args ...string) (stdout, stderr string, err error) {
	t.Helper()
	return runProgramWith(t, nil, args...)
}

// runProgramWith is runProgram with further variables. Unlike t.Setenv, it suits parallel tests.
func runProgramWith(t *testing.T, environment []string, args ...string) (stdout, stderr string, err error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env = append(os.Environ(), environment...)
	var out, errs bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errs
	err = cmd.Run()
	return out.String(), errs.String(), err
}

// writeJob writes a job and a synthetic data set, and returns the path of the job. A step takes
// milliseconds. On a busy machine, a worker may wait longer for a processor than the default
// deadline for hung workers.
func writeJob(t *testing.T, steps int) string {
	t.Helper()
	dir := t.TempDir()
	if _, err := synth.Write(filepath.Join(dir, "data"), synth.Options{Users: 240, Items: 120, Seed: 3}); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, "job.yaml")
	text := fmt.Sprintf(`name: promise
what:
  data: data
  seed: 11
  shards: 12
  users_per_shard: 2
  steps: %d
  model: {preset: tiny, dropout: 0.1}
how:
  checkpoint: {every: 15, keep: 3}
  deadlines: {hang: 20s}
`, steps)
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}

// report is the output of local --json.
type report struct {
	Steps       int64   `json:"steps"`
	FinalLoss   float64 `json:"final_loss"`
	Widened     int64   `json:"widened_steps"`
	StateDigest string  `json:"state_digest"`
	Checkpoint  string  `json:"checkpoint"`
	Generations []struct {
		Number    uint64   `json:"number"`
		Members   []string `json:"members"`
		FirstStep int64    `json:"first_step"`
		Reason    string   `json:"reason"`
	} `json:"generations"`
	Faults []struct {
		Fault     string   `json:"fault"`
		RecoveryS *float64 `json:"recovery_s"`
	} `json:"faults"`
	Deaths []string `json:"deaths"`
	Notes  []string `json:"notes"`
	Error  string   `json:"error"`
}

// runLocal runs ringleader local in a new directory, and returns the directory and the report.
func runLocal(t *testing.T, job string, args ...string) (dir string, r report) {
	t.Helper()
	return runLocalWith(t, nil, job, args...)
}

// runLocalWith is runLocal with further variables.
func runLocalWith(t *testing.T, environment []string, job string, args ...string) (dir string, r report) {
	t.Helper()
	dir = filepath.Join(t.TempDir(), "run")
	out, stderr, err := runProgramWith(t, environment, append([]string{"local", "--job", job, "--dir", dir, "--json", "-"}, args...)...)
	if err != nil {
		t.Fatalf("ringleader local %s %s: %v\n%s", job, strings.Join(args, " "), err, stderr)
	}
	if err := json.Unmarshal([]byte(out), &r); err != nil {
		t.Fatalf("report of ringleader local: %v\n%s", err, out)
	}
	if len(r.Deaths) > 0 { // the run survives a crash, and no test may
		t.Errorf("ringleader local: %q", r.Deaths)
	}
	return dir, r
}
