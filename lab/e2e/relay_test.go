package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// tokenHolder is a person whose machine has the binary and a submitter's token.
type tokenHolder struct {
	t           *testing.T
	token, site string
	dir         string // working directory
	environment []string
}

// newTokenHolder returns a person without Python and without keys for S3.
func (d *daemons) newTokenHolder(name, site string) *tokenHolder {
	p := &tokenHolder{t: d.T, site: "http://" + site, dir: d.TempDir()}
	p.token = strings.TrimSpace(mustRun(d.T, "token", "issue", "--role", "submitter", "--name", name, "--token-file", d.flags[3]))
	file := filepath.Join(p.dir, "token")
	noError(d.T, os.WriteFile(file, []byte(p.token), 0o600))
	noRole := httptest.NewServer(http.NotFoundHandler()) // so that no cloud is asked for keys
	d.Cleanup(noRole.Close)
	p.environment = []string{
		"PATH=" + p.dir, "HOME=" + p.dir, "RINGLEADER_TOKEN_FILE=" + file, "RINGLEADER_COORDINATORS=" + d.flags[1],
		"AWS_CONTAINER_CREDENTIALS_FULL_URI=" + noRole.URL, "AWS_EC2_METADATA_DISABLED=true", "AWS_ENDPOINT_URL=" + noRole.URL,
	}
	return p
}

// run runs a command, which must end with this exit code and have these texts in its output. It
// returns the standard output.
func (p *tokenHolder) run(command string, code int, texts ...string) string {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.t.Context(), limit)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, strings.Fields(command)...)
	var stdout, stderr bytes.Buffer
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = p.dir, p.environment, &stdout, &stderr
	_ = cmd.Run() // the exit code says more
	if all := stdout.String() + stderr.String(); cmd.ProcessState.ExitCode() != code || !containsAll(all, texts) {
		p.t.Fatalf("ringleader %s: %v, want exit code %d and %q:\n%s", command, cmd.ProcessState, code, texts, all)
	}
	return strings.TrimSpace(stdout.String())
}

// ask sends a request, which is a POST if it has a body. The answer must have this status and
// these texts.
func (p *tokenHolder) ask(path string, body any, status int, texts ...string) []byte {
	p.t.Helper()
	method, text := http.MethodGet, []byte(nil)
	if body != nil {
		method = http.MethodPost
		text, _ = json.Marshal(body)
	}
	r, err := http.NewRequestWithContext(p.t.Context(), method, p.site+path, bytes.NewReader(text))
	noError(p.t, err)
	r.Header.Set("Authorization", "Bearer "+p.token)
	w, err := http.DefaultClient.Do(r)
	noError(p.t, err)
	defer w.Body.Close()
	answer, err := io.ReadAll(w.Body)
	if err != nil || w.StatusCode != status || !containsAll(string(answer), texts) {
		p.t.Fatalf("%s %s: status %d, %v; want %d and %q:\n%.3000s", method, path, w.StatusCode, err, status, texts, answer)
	}
	return answer
}

func (p *tokenHolder) writeFile(name, text string) {
	noError(p.t, os.WriteFile(filepath.Join(p.dir, name), []byte(text), 0o644))
}

// TestTokenIsEnough submits programs from a machine without Python and without keys for S3, and
// gets their logs, curves and weights from the coordinator.
func TestTokenIsEnough(t *testing.T) {
	slowtest.Mark(t)
	withPython := "PATH=" + filepath.Dir(pythontest.NumPy(t))
	startBucket(t)
	site := findFreeAddress(t)
	d := startCoordinator(t, "--http", site, "--stores", "s3://bucket/jobs")
	ada, bob := d.newTokenHolder("ada", site), d.newTokenHolder("bob", site)
	adaAtDesk := *ada
	adaAtDesk.environment = append(slices.Clone(ada.environment), withPython)
	source, err := os.ReadFile("../../examples/programs/regression.py")
	noError(t, err)
	good := string(source) + "\nprint('the program is <open>')\n"
	for _, p := range []*tokenHolder{ada, bob} {
		p.writeFile("fit.py", good)
		p.writeFile("job.yaml", "name: fit\nwhat: {shards: 2, steps: 20, program: {file: fit.py, config: {inputs: 4, width: 8}}}\n"+
			"how: {checkpoint: {every: 10}, deadlines: {hang: 20s}}\n")
	}

	// Without a worker the job waits. The key names it on any machine.
	first := ada.run("job submit job.yaml --key first", 0, "how.python", "waits, and no worker has opened it yet")
	adaAtDesk.run("job submit job.yaml --key first", 0, first)
	who, err := user.Current() // who can read the interpreter
	noError(t, err)
	willing := *d
	willing.flags = append(slices.Clone(d.flags), "--allow-programs", "--program-user", who.Username)
	willing.startWorker("w0", "cpu", withPython)
	ada.run("job logs first --follow", 0, "the program is <open>")
	ada.run("job submit job.yaml --key first --wait", 0, first, "finished at step 20")
	adaAtDesk.run("job submit job.yaml --key first", 0, first)
	ada.run("job submit job.yaml --key first --set what.seed=5", 3, "another spec")

	// The weights are the same from the store, from the coordinator, and over HTTP.
	direct := filepath.Join(t.TempDir(), "model.safetensors")
	mustRun(t, append([]string{"checkpoint", "export", first, "--out", direct}, d.flags...)...)
	ada.run("checkpoint export first --out model.safetensors", 0, "2 tensors of step 20")
	want, err := os.ReadFile(direct)
	noError(t, err)
	got, err := os.ReadFile(filepath.Join(ada.dir, "model.safetensors"))
	if !bytes.Equal(got, want) || !bytes.Equal(ada.ask("/v1/jobs/first/weights", nil, http.StatusOK), want) {
		t.Errorf("the weights differ from those in the store (%v)", err)
	}
	if bytes.Equal(ada.ask("/v1/jobs/first/weights?step=10", nil, http.StatusOK), want) {
		t.Error("step 10 has the weights of step 20")
	}
	ada.ask("/v1/jobs/first/weights?step=7", nil, http.StatusNotFound, "20, 10")
	ada.ask("/v1/jobs/first/weights?stop=10", nil, http.StatusBadRequest, "stop")
	ada.ask("/v1/jobs/first/logs?follow=true", nil, http.StatusOK, "the program is <open>")
	ada.ask("/jobs/first", nil, http.StatusOK, "the program is &lt;open&gt;", "/weights?step=10")

	// A resumed job ends with the bits of the first, and a fork with others.
	var listed []struct{ Directory string }
	noError(t, json.Unmarshal([]byte(ada.run("checkpoint list first --json", 0)), &listed))
	half := "first/" + listed[slices.IndexFunc(listed, func(c struct{ Directory string }) bool {
		return strings.HasPrefix(c.Directory, "step-00000010-")
	})].Directory
	digest := ada.run("checkpoint digest first", 0)
	ada.run("job submit job.yaml --key again --wait --resume "+half, 0, "at step 10")
	ada.run("checkpoint digest again", 0, digest)
	const faster = " --set what.optimizer.lr=0.01 --key fork --wait --resume "
	ada.run("job submit job.yaml"+faster+half, 3, "what.optimizer.lr", "needs --fork")
	ada.run("job submit job.yaml --fork"+faster+half, 0, "at step 10")
	forkDigest := ada.run("checkpoint digest fork", 0)
	ada.run("runs compare first fork", 0, "what.optimizer.lr", "0.01")
	request := map[string]any{"resume": half, "fork": true, "job": map[string]any{"what": map[string]any{
		"shards": 2, "steps": 20, "optimizer": map[string]any{"lr": 0.01},
		"program": map[string]any{"file": "fit.py", "source": good, "config": map[string]int{"inputs": 4, "width": 8}},
	}}}
	var posted struct{ ID string }
	noError(t, json.Unmarshal(ada.ask("/v1/jobs", request, http.StatusCreated), &posted))
	ada.run("job watch "+posted.ID, 0)
	if ada.run("checkpoint digest "+posted.ID, 0, forkDigest) == digest {
		t.Error("the fork has the bits of the first job")
	}

	// Another person gets only the curves, as on the job's page.
	bob.run("runs compare "+first, 0, "loss at 20")
	for _, command := range []string{
		"job logs first", "checkpoint export first --out m.safetensors",
		"job submit job.yaml --resume first", "job submit job.yaml --start-from " + first,
		"job submit job.yaml --resume s3://bucket/jobs/" + first, "job submit job.yaml --set how.store=s3://bucket/jobs/" + first,
	} {
		bob.run(command, 3, `belongs to "ada"`)
	}
	bob.run("job submit job.yaml --set how.store=s3://bucket/jobs", 3, "it contains --stores")
	bob.ask("/v1/jobs/first/logs", nil, http.StatusForbidden)
	bob.ask("/v1/jobs/first/weights", nil, http.StatusForbidden)
	bob.ask("/v1/jobs", request, http.StatusForbidden)
	if page := bob.ask("/jobs/first", nil, http.StatusOK, "for the job&#39;s owner"); bytes.Contains(page, []byte("/weights")) {
		t.Error("the page offers the weights to another person")
	}

	// A job that fails at import has logs, and leaves its key to the mended job.
	ada.writeFile("fit.py", "print('before the error')\nraise ValueError('no such column')\n")
	if out := adaAtDesk.run("job submit job.yaml --key mended", 3, "fit.py line 2"); out != "" {
		t.Errorf("a program that fails on this machine was submitted as %s", out)
	}
	failed := ada.run("job submit job.yaml --key mended", 3, "worker w0", "fit.py line 2", "ValueError: no such column")
	ada.run("job logs "+failed, 0, "before the error", "Traceback", "raise ValueError")
	ada.writeFile("fit.py", good+"import os\nif os.environ['HOME'] != '"+ada.dir+"':\n    raise ValueError('only at my desk')\n")
	ada.run("job logs "+adaAtDesk.run("job submit job.yaml --wait", 1, "only at my desk"), 0, "is <open>", "Traceback")
	ada.writeFile("fit.py", good)
	if ada.run("job submit job.yaml --key mended", 0) == failed {
		t.Error("the key still names the job that has failed")
	}
}

// TestRefusalWhileOthersAreBusy: the only free worker cannot open a job. The command shows that at
// once, and the job goes to the other worker when that one is free.
func TestRefusalWhileOthersAreBusy(t *testing.T) {
	slowtest.Mark(t)
	d := startCoordinator(t, "--stores", t.TempDir())
	ada := d.newTokenHolder("ada", "")
	d.startWorker("busy", "cpu")
	ada.run("job submit --open-on-worker --key long --set how.workers.max=1 "+writeJob(t, 1_000_000), 0)
	ada.run("job submit --open-on-worker --key next "+writeJob(t, 2), 0, "waits")
	ada.run("job cancel next", 0)
	confined := *d
	confined.flags = append(slices.Clone(d.flags), "--allow-store", t.TempDir())
	confined.startWorker("confined", "cpu")
	id := ada.run("job submit --open-on-worker "+writeJob(t, 2), 3, "worker confined", "allowed are stores below", "waits for another worker")
	ada.run("job cancel long", 0)
	ada.run("job watch "+id, 0, "finished at step 2")
}
