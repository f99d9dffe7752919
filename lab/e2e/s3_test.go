package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints/s3/minio"
	"github.com/ringleader-dev/ringleader/checkpoints/s3/miniotest"
	"github.com/ringleader-dev/ringleader/internal/loopback"
)

// startBucket starts an S3 server with an empty bucket, and sets the environment variables with
// which the processes of the test find the server.
func startBucket(t *testing.T) *miniotest.Server {
	t.Helper()
	server := miniotest.Start(t, os.Getenv(minio.Variable))
	server.MakeBucket("bucket")
	for name, value := range server.Environment() {
		t.Setenv(name, value)
	}
	return server
}

// impatient shortens the time until a run notices that the server is lost.
const impatient = "--set=how.deadlines.store=1s"

// startWithLostBucket stores step 4 of a job of 11 steps, continues the job, and kills the server
// before the run can store another checkpoint.
func startWithLostBucket(t *testing.T, server *miniotest.Server) (job string, run *localProcess) {
	t.Helper()
	const store = "--set=how.store=s3://bucket/run"
	job = writeProgram(t, halting, "steps: 11", "checkpoint: {every: 4}")
	runLocal(t, job, store, "--stop-at=4")
	gate := newStepGate(t, 6)
	run = startLocal(t, job, "--workers", "2", store, impatient, "--json", "-")
	gate.openAfter(server.Kill)
	return job, run
}

// TestS3AwayUntilTheEnd: the server is killed during a run and restarts after the last step.
// Training continues without the server, and the result has the same bits as without the fault.
// Another cluster resumes from the bucket.
func TestS3AwayUntilTheEnd(t *testing.T) {
	server := startBucket(t)
	job, run := startWithLostBucket(t, server)
	run.nextLine("final checkpoint at step 11", "tries again", "store unavailable")
	server.Restart()
	run.nextLine("checkpoint at step 11 committed")
	if code := run.waitExit(); code != 0 {
		t.Fatalf("exit code %d", code)
	}
	var r report
	if err := json.Unmarshal(run.stdout.Bytes(), &r); err != nil {
		t.Fatalf("report: %v\n%s", err, run.stdout.Bytes())
	}
	if len(r.Generations) != 1 || r.Steps != 11 || !strings.HasPrefix(r.Checkpoint, "s3://bucket/run/step-00000011-") {
		t.Errorf("report %+v: want one generation and 11 steps, stored in s3://bucket/run", r)
	}
	mustRun(t, "checkpoint", "verify", "s3://bucket/run")
	mustRun(t, "data", "audit", "s3://bucket/run")

	_, want := runLocal(t, job, "--workers", "2")
	if r.StateDigest != want.StateDigest {
		t.Errorf("state digest %s with a store in S3, %s with one in a directory", r.StateDigest, want.StateDigest)
	}
	first := oldestCheckpoint(t, "s3://bucket/run")
	_, resumed := runLocal(t, job, "--workers", "3", "--resume", first, "--set", "how.store=s3://bucket/run")
	if resumed.StateDigest != want.StateDigest || resumed.Generations[0].FirstStep == 0 {
		t.Errorf("resumed from %s on 3 workers at step %d: state digest %s, want %s", first, resumed.Generations[0].FirstStep, resumed.StateDigest, want.StateDigest)
	}
	mustRun(t, "checkpoint", "verify", "s3://bucket/run")
}

// oldestCheckpoint returns the URL of the oldest checkpoint of a run.
func oldestCheckpoint(t *testing.T, url string) string {
	t.Helper()
	lines := strings.Split(strings.TrimSpace(mustRun(t, "checkpoint", "list", url)), "\n")
	fields := strings.Fields(lines[len(lines)-1])
	return url + "/" + fields[len(fields)-1]
}

// TestS3AwayForAWhile: checkpoints are stored again when the server is back.
func TestS3AwayForAWhile(t *testing.T) {
	server := startBucket(t)
	run := startLocal(t, writeJob(t, 100_000), "--workers", "2", "--set", "how.store=s3://bucket/run", impatient)
	run.nextLine("checkpoint at step ", " committed: ")
	server.Kill()
	failed := parseStep(t, run.nextLine("checkpoint at step ", " skipped: worker worker-", "store unavailable"))
	server.Restart()
	if back := parseStep(t, run.nextLine("checkpoint at step ", " committed: ")); back <= failed {
		t.Errorf("the checkpoint at step %d is committed after the one at step %d was skipped", back, failed)
	}
	run.interruptRun()
	mustRun(t, "checkpoint", "verify", "s3://bucket/run")
}

// parseStep returns the step in a line about a checkpoint.
func parseStep(t *testing.T, line string) (step int) {
	t.Helper()
	if _, err := fmt.Sscanf(line, "checkpoint at step %d ", &step); err != nil {
		t.Fatalf("%q: %v", line, err)
	}
	return step
}

// TestS3AwayForGood: the run tries to store its final checkpoint until the user interrupts it.
func TestS3AwayForGood(t *testing.T) {
	server := startBucket(t)
	_, run := startWithLostBucket(t, server)
	run.nextLine("the last step is done; storing the final checkpoint")
	run.nextLine("final checkpoint at step 11", "tries again", "store unavailable")
	run.interruptRun()
	if _, _, err := runProgram(t, "checkpoint", "verify", "s3://bucket/run"); exitCode(err) != 4 {
		t.Errorf("checkpoint verify without the server: %v, want exit code 4", err)
	}
	server.Restart()
	mustRun(t, "checkpoint", "verify", "s3://bucket/run")
}

func exitCode(err error) int {
	var exit *exec.ExitError
	if errors.As(err, &exit) {
		return exit.ExitCode()
	}
	return 0
}

// TestS3Data: a data set in a bucket is the same as in a directory, and gives the same training
// result.
func TestS3Data(t *testing.T) {
	startBucket(t)
	log := writeEventLog(t)
	dir := filepath.Join(t.TempDir(), "data")
	for _, out := range []string{dir, "s3://bucket/data"} {
		mustRun(t, "data", "import", log, "--out", out, "--name", "events", "--user", "who", "--item", "what", "--time", "at", "--action", "how", "--positive", "buy", "--holdout", "0.2")
		mustRun(t, "data", "check", out)
	}
	if _, stderr, err := runProgram(t, "data", "import", log, "--out", "s3://bucket/data", "--user", "who", "--item", "what", "--time", "at"); exitCode(err) != 3 || !strings.Contains(stderr, "want an empty one") {
		t.Errorf("import over a data set: %v, %s", err, stderr)
	}
	var digests []string
	for _, data := range []string{dir, "s3://bucket/data"} {
		job := filepath.Join(t.TempDir(), "job.yaml")
		text := fmt.Sprintf("what: {data: %q, seed: 5, shards: 4, users_per_shard: 2, steps: 20, model: {preset: tiny, init: normal}}\n", data)
		if err := os.WriteFile(job, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		store := data + "-run"
		_, r := runLocal(t, job, "--workers", "2", "--set", "how.store="+store)
		digests = append(digests, r.StateDigest)
		mustRun(t, "data", "audit", store)
	}
	if digests[0] != digests[1] {
		t.Errorf("state digests %q: want the same from a directory and from S3", digests)
	}
}

// TestS3Embed: embeddings in a bucket are the same as in a directory, also after a later day was
// added.
func TestS3Embed(t *testing.T) {
	startBucket(t)
	run, _ := runLocal(t, writeJob(t, 5), "--workers", "2")
	data := dataURL(t, run)
	dir := filepath.Join(t.TempDir(), "vectors")
	for _, day := range []string{"cut", "end"} {
		var reports []embedReport
		for _, out := range []string{dir, "s3://bucket/vectors"} {
			reports = append(reports, runEmbed(t, "--checkpoint", run, "--data", data, "--out", out, "--as-of", day, "--part-users", "50"))
		}
		if len(reports[0].Files) != 5+5 || !reflect.DeepEqual(reports[0], reports[1]) {
			t.Errorf("in a directory %+v\nin S3 %+v", reports[0], reports[1])
		}
	}
}

// writeEventLog writes a log of 40 users and 101 items, and returns its path.
func writeEventLog(t *testing.T) string {
	t.Helper()
	var b strings.Builder
	b.WriteString("who,what,how,at\n")
	for i := range 1200 {
		fmt.Fprintf(&b, "u%d,i%d,%s,%d\n", i*7%40, i*13%101, []string{"view", "buy"}[i%3/2], 1_700_000_000+i*3600)
	}
	path := filepath.Join(t.TempDir(), "log.csv")
	if err := os.WriteFile(path, []byte(b.String()), 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}

// TestS3Refused: a wrong store is refused in one line before anything starts.
func TestS3Refused(t *testing.T) {
	server := startBucket(t)
	job := writeJob(t, 10)
	for _, c := range []struct {
		name, variable, value, store string
		code                         int
		want                         []string
	}{
		{"wrong secret", "AWS_SECRET_ACCESS_KEY", "another", "s3://bucket/run", 3, []string{"how.store s3://bucket/run", "access denied"}},
		{"unknown key", "AWS_ACCESS_KEY_ID", "nobody", "s3://bucket/run", 3, []string{"how.store s3://bucket/run", "access denied"}},
		{"no bucket", "", "", "s3://nowhere/run", 3, []string{"how.store s3://nowhere/run", "bucket does not exist"}},
		{"nobody there", "AWS_ENDPOINT_URL", "http://" + findFreeAddress(t), "s3://bucket/run", 4, []string{"how.store s3://bucket/run", "store unavailable", "connection refused"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			if c.variable != "" {
				t.Setenv(c.variable, c.value)
			}
			dir := filepath.Join(t.TempDir(), "run")
			_, stderr, err := runProgram(t, "local", "--job", job, "--dir", dir, "--workers", "2", "--set", "how.store="+c.store)
			if exitCode(err) != c.code || strings.Count(stderr, "\n") != 1 || !containsAll(stderr, c.want) {
				t.Errorf("%v: %q; want exit code %d and one line with %q", err, stderr, c.code, c.want)
			}
			if strings.Contains(stderr, server.SecretKey) || c.value != "" && c.variable == "AWS_SECRET_ACCESS_KEY" && strings.Contains(stderr, c.value) {
				t.Errorf("the secret key is told: %q", stderr)
			}
			if left, err := os.ReadDir(dir); err == nil && len(left) > 0 {
				t.Errorf("a refused run left %v behind: the next one would not get the directory", left)
			}
		})
	}
}

// findFreeAddress returns a loopback address without a listener.
func findFreeAddress(t *testing.T) string {
	t.Helper()
	addresses, err := loopback.FreeAddresses(1)
	noError(t, err)
	return addresses[0]
}
