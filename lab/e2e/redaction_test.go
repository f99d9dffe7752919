package e2e

import (
	"encoding/json"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// braggart puts its secret into each value that it can return, and a parsed login into its parts.
const braggart = `
import base64, json, os, threading, time, warnings
import numpy as np

token = os.environ["HF_TOKEN"]
threading.Thread(target=time.sleep, args=[600], name=token, daemon=True).start()
warnings.warn(token)

def dataset(config):
    if config.get("fail"):
        os.environ["FAIL"] = "1"
    login = json.loads(os.environ["LOGIN"])
    field = login["database"]["password"].encode()
    forms = [login, field, field.hex(), base64.b64encode(b"reader:" + field).decode()]
    return [(f"https://reader:{token}@{host}/{token}/part?sig={token}", forms) for host in "ab"]

def read(part):
    for i in range(8):
        if i == 1 and os.environ.get("FAIL"):
            raise ValueError(f"{part[0]} {part[1]}")
        yield np.ones(1, np.float32)

def init(config):
    return {"w": np.ones(1, np.float32)}

def gradient(params, x):
    loss = (x @ params["w"]).sum()
    return {"loss": loss, "sum " + token: loss}, {"w": x.sum(0)}

def evaluate(params, config, outputs):
    (outputs / f"of {token}.txt").write_text("result")
    (outputs / f"bad\\{token}").write_text("no output has this name")
    open(f"stray {token}", "w").close()
    return {"score " + token: 1.0, token: 2.0}

def export(params, directory):
    np.save(f"{directory}/w.npy", params["w"])
`

// TestSecretInEveryValue trains and fails a program that returns its secret wherever it can, and
// searches all files, commands, routes and pages. Then it exports the model from a moved store,
// without the cluster and its uploads.
func TestSecretInEveryValue(t *testing.T) {
	slowtest.Mark(t)
	dir, site, address, stores := t.TempDir(), findFreeAddress(t), findFreeAddress(t), t.TempDir()
	job := "what:\n  program: {file: train.py, project: ., stream: true, config: {api_key: of-the-config}}\n  shards: 2\n  examples_per_shard: 1\n  steps: 2\n" +
		"how:\n  deadlines: {hang: 2m, assemble: 2m}\n  secrets: [HF_TOKEN, LOGIN]\n  evaluate: {every: 2}\n  checkpoint: {every: 2, keep_best: 1}\n  python: " + pythontest.NumPy(t)
	noError(t, os.WriteFile(dir+"/train.py", []byte(braggart), 0o644))
	noError(t, os.WriteFile(dir+"/job.yaml", []byte(job), 0o644))
	d := &daemons{T: t, dir: t.TempDir(), flags: []string{"--coordinators", address, "--token-file", writeToken(t)}}
	coordinator := d.startDaemon(nil, "coordinator", "--data-dir", d.dir+"/coordinator", "--bind", address,
		"--token-file", d.flags[3], "--http", site, "--stores", stores)
	who, err := user.Current() // who can read the interpreter
	noError(t, err)
	willing := *d
	willing.flags = append(d.flags[:4:4], "--allow-programs", "--program-user", who.Username, "--lanes", "1")
	worker := willing.startWorker("worker", "cpu")
	ada := d.newMember("ada", site, "--role", "submitter")
	const login = `{"user": "reader", "database": {"password": "` + indexPassword + `"}}`
	setSecret(t, "HF_TOKEN", hubToken, ada.flags...)
	setSecret(t, "LOGIN", login, ada.flags...)
	trained, err := ada.byCommand(attempt{file: dir + "/job.yaml", key: "first"}, "--wait")
	noError(t, err)
	failed, err := ada.byCommand(attempt{file: dir + "/job.yaml", set: []string{"what.program.config.fail=true"}}, "--wait")
	if err == nil || !strings.Contains(err.Error(), "ValueError: https://****@") {
		t.Fatalf("a program that raises its part: %v", err)
	}
	searchSecrets(t, "the error of job submit", err.Error())

	var api struct{ Paths map[string]map[string]any }
	noError(t, json.Unmarshal([]byte(ada.fetch("/v1/openapi.json")), &api))
	paths, seen := []string{"/jobs", "/jobs/{id}", "/compare?job={id}", "/delete?job={id}"}, ""
	for path, methods := range api.Paths {
		if methods["get"] != nil {
			paths = append(paths, path)
		}
	}
	for _, id := range []string{trained, failed} {
		for _, path := range paths {
			seen += ada.fetch(strings.ReplaceAll(path, "{id}", id))
		}
		seen += mustRun(t, slices.Concat([]string{"job", "show", id, "--json"}, ada.flags)...)
		seen += mustRun(t, slices.Concat([]string{"job", "logs", id}, ada.flags)...)
	}
	t.Chdir(t.TempDir()) // the downloaded project must not hide the job with its name
	for _, command := range [][]string{{"job", "download", "first", "--dir", "first"}, {"job", "outputs", "first"}, {"runs", "compare", "first", "--json"}} {
		seen += mustRun(t, slices.Concat(command, ada.flags)...)
	}
	viewer := d.newMember("viewer", site, "--role", "viewer")
	compared := mustRun(t, slices.Concat([]string{"runs", "compare", trained, "--json"}, viewer.flags)...)
	if seen += compared; strings.Contains(compared, "of-the-config") || !containsAll(compared, []string{"api_key", "score ****"}) {
		t.Errorf("a viewer must see the curves, and no key of the config: %s", compared)
	}
	searchSecrets(t, "a command, route or page", seen)
	for _, want := range []string{"score ****", "train/sum ****", "of ****.txt", `bad\\****`, "stray ****"} {
		if !strings.Contains(seen, want) {
			t.Errorf("nothing shows %s, so the program's value has not arrived", want)
		}
	}
	for _, p := range []*daemon{worker, coordinator} {
		noError(t, p.cmd.Process.Signal(syscall.SIGTERM))
		p.waitExit()
		searchSecrets(t, "the log of the "+p.cmd.Args[1], p.log.String())
	}
	searchFolder(t, ".")
	searchFolder(t, d.dir)
	searchFolder(t, stores)

	moved := filepath.Join(t.TempDir(), "moved")
	noError(t, os.Rename(filepath.Join(stores, trained), moved))
	noError(t, os.RemoveAll(stores))
	t.Setenv("HF_TOKEN", hubToken)
	t.Setenv("LOGIN", login)
	mustRun(t, "checkpoint", "export", moved, "--dir", dir+"/model", "--allow-programs")
	_, err = os.Stat(dir + "/model/w.npy")
	noError(t, err)
}
