package e2e

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

const (
	hubToken      = "hf_Zq8vN3kLw7RtY2mXc5BdJ9sGp4"
	signingKey    = "first-Kd83hSm2Qp7Xw\nsecond-Vb61nTz9Lc4Ry\n"
	indexPassword = "Wm5rH8tC2yF6jP0q"
)

// chatterbox checks its secrets against a hash, and prints them in several ways.
const chatterbox = `
import base64, hashlib, os
import numpy as np

token, key = os.environ["HF_TOKEN"], os.environ["SIGNING_KEY"]

def dataset(config):
    assert hashlib.sha256((token + key).encode()).hexdigest() == config["hash"], "other secrets"
    assert os.environ["AWS_REGION"] == "007" and "WORKER_TOKEN" not in os.environ
    for letter in "the token is " + token + "\n":
        os.write(1, letter.encode())
    print(key, repr(key), token.encode().hex(), base64.b64encode(token.encode()), dict(os.environ))
    if config.get("fail"):
        raise ValueError(f"refused: {token} {key}")
    return np.ones((8, 1), np.float32)

def init(config):
    return {"w": np.ones(1, np.float32)}

def gradient(params, x):
    return (x @ params["w"]).sum(), {"w": x.sum(0)}
`

// writeChatterbox returns the file of a job with further fields of what.program and of how.
func writeChatterbox(t *testing.T, program, how string) string {
	dir := t.TempDir()
	job := fmt.Sprintf("what:\n  program: {file: train.py, env: {AWS_REGION: 007}, config: {hash: '%x'}, %s}\n"+
		"  shards: 2\n  examples_per_shard: 1\n  steps: 2\nhow:\n  deadlines: {hang: 2m, assemble: 2m}\n  %s\n",
		sha256.Sum256([]byte(hubToken+signingKey)), program, how)
	noError(t, os.WriteFile(dir+"/train.py", []byte(chatterbox), 0o644))
	noError(t, os.WriteFile(dir+"/job.yaml", []byte(job), 0o644))
	return dir + "/job.yaml"
}

// setSecret runs secret set with a value on its standard input.
func setSecret(t *testing.T, name, value string, flags ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program, append([]string{"secret", "set", name}, flags...)...)
	cmd.Stdin = strings.NewReader(value)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("secret set %s: %v\n%s", name, err, out)
	}
}

// searchSecrets fails the test if a text has a secret or a line of one: raw, in base64 or in hex.
func searchSecrets(t *testing.T, where, text string) {
	t.Helper()
	for _, secret := range append(strings.Fields(signingKey), hubToken, indexPassword) {
		forms := []string{secret, hex.EncodeToString([]byte(secret))}
		for skip := range 3 { // whole groups of three bytes, at each alignment
			forms = append(forms, base64.StdEncoding.EncodeToString([]byte(secret[skip:skip+12])))
		}
		for _, form := range forms {
			if strings.Contains(text, form) {
				t.Errorf("%s has the secret %s as %s", where, secret, form)
			}
		}
	}
}

func searchFolder(t *testing.T, dir string) {
	t.Helper()
	noError(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		content, err := os.ReadFile(path)
		searchSecrets(t, path, path+string(content))
		// Lists of parts are packed.
		if packed, err := gzip.NewReader(bytes.NewReader(content)); err == nil {
			content, _ = io.ReadAll(packed)
			searchSecrets(t, path, string(content))
		}
		return err
	}))
}

// fetch returns the body of the answer to a GET, with any status.
func (m *member) fetch(path string) string {
	r, err := http.NewRequestWithContext(m.Context(), http.MethodGet, m.site+path, nil)
	noError(m.T, err)
	r.Header.Set("Authorization", "Bearer "+m.token)
	w, err := http.DefaultClient.Do(r)
	noError(m.T, err)
	defer w.Body.Close()
	body, err := io.ReadAll(w.Body)
	noError(m.T, err)
	searchSecrets(m.T, "the header of "+path, fmt.Sprint(w.Header))
	return string(body)
}

// TestSecretsAreInNothingThatAClusterWrites trains and fails a program that prints its secrets,
// with packages from an index with a login. Then it searches all files, logs, routes and pages.
func TestSecretsAreInNothingThatAClusterWrites(t *testing.T) {
	slowtest.Mark(t)
	index := pythontest.StartIndex(t)
	index.RequireLogin("reader", indexPassword)
	t.Setenv("UV_PYTHON", index.Python)
	t.Setenv("WORKER_TOKEN", "of the worker")
	site, address, stores := findFreeAddress(t), findFreeAddress(t), t.TempDir()
	d := &daemons{T: t, dir: t.TempDir(), flags: []string{"--coordinators", address, "--token-file", writeToken(t)}}
	coordinator := d.startDaemon(nil, "coordinator", "--data-dir", d.dir+"/coordinator", "--bind", address, "--peers", address,
		"--token-file", d.flags[3], "--http", site, "--stores", stores)
	who, err := user.Current() // who can read the interpreter
	noError(t, err)
	willing := *d
	willing.flags = append(d.flags[:4:4], "--allow-programs", "--program-user", who.Username, "--lanes", "1")
	worker := willing.startWorker("worker", "cpu")
	mustRun(t, append([]string{"queue", "set", "ads", "--share"}, d.flags...)...)
	ada, admin := d.newMember("ada", site, "--role", "submitter", "--queue", "ads"), d.newMember("root", site, "--role", "admin")
	setSecret(t, "HF_TOKEN", hubToken+"\n", ada.flags...)
	setSecret(t, "SIGNING_KEY", signingKey, ada.flags...)
	setSecret(t, "UV_INDEX_CORP_PASSWORD", indexPassword, append(admin.flags, "--queue", "ads")...)

	file := writeChatterbox(t, "environment: pyproject.toml", "secrets: [HF_TOKEN, SIGNING_KEY, UV_INDEX_CORP_PASSWORD]")
	project := "[project]\nname = 'study'\nversion = '1'\ndependencies = ['numerics']\n[[tool.uv.index]]\nname = 'corp'\ndefault = true\nurl = '" + index.URL + "/simple'\n"
	noError(t, os.WriteFile(filepath.Dir(file)+"/pyproject.toml", []byte(project), 0o644))
	const reader = "what.program.env.UV_INDEX_CORP_USERNAME=reader"
	trained, err := ada.byCommand(attempt{file: file, set: []string{reader}}, "--wait")
	noError(t, err)
	failed, err := ada.byCommand(attempt{file: file, set: []string{reader, "what.program.config.fail=true"}}, "--wait")
	if err == nil || !strings.Contains(err.Error(), "ValueError: refused: **** ****") {
		t.Fatalf("a program that raises its secrets: %v", err)
	}
	searchSecrets(t, "the error of job submit", err.Error())

	backup := d.dir + "/backup"
	mustRun(t, append([]string{"coordinator", "backup", backup}, d.flags...)...)
	var api struct{ Paths map[string]map[string]any }
	noError(t, json.Unmarshal([]byte(admin.fetch("/v1/openapi.json")), &api))
	paths := []string{"/", "/jobs", "/jobs/{id}", "/workers", "/usage", "/compare?job={id}", "/v1/secrets"}
	for path, methods := range api.Paths {
		if methods["get"] != nil {
			paths = append(paths, path)
		}
	}
	for _, id := range []string{trained, failed} {
		for _, path := range paths {
			searchSecrets(t, path, admin.fetch(strings.ReplaceAll(path, "{id}", id)))
		}
		for _, command := range [][]string{{"job", "show", id, "--json"}, {"job", "logs", id}, {"secret", "list"}} {
			searchSecrets(t, fmt.Sprint(command), mustRun(t, slices.Concat(command, ada.flags)...))
		}
	}
	for _, p := range []*daemon{worker, coordinator} {
		noError(t, p.cmd.Process.Signal(syscall.SIGTERM))
		p.waitExit()
		searchSecrets(t, "the log of the "+p.cmd.Args[1], p.log.String())
	}
	if !strings.Contains(worker.log.String(), "the token is ****") {
		t.Error("the worker's log lacks what the program has printed")
	}
	for _, dir := range []string{d.dir, stores, os.Getenv("XDG_CACHE_HOME")} {
		searchFolder(t, dir)
	}
}

// TestLocalTakesSecretsFromItsEnvironment: a missing one is named before anything starts.
func TestLocalTakesSecretsFromItsEnvironment(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	file := writeChatterbox(t, "", "secrets: [HF_TOKEN, SIGNING_KEY]\n  python: "+pythontest.NumPy(t))
	secrets := []string{"HF_TOKEN=" + hubToken}
	dir := t.TempDir() + "/run"
	if _, stderr, err := runProgramWith(t, secrets, "local", "--job", file, "--dir", dir); err == nil || !strings.Contains(stderr, "SIGNING_KEY is not set") {
		t.Errorf("without a secret: %v: %s", err, stderr)
	}
	secrets = append(secrets, "SIGNING_KEY="+signingKey)
	stdout, stderr, err := runProgramWith(t, secrets, "local", "--job", file, "--dir", dir, "--lanes", "1")
	if err != nil {
		t.Fatalf("%v: %s", err, stderr)
	}
	searchSecrets(t, "the output of local", stdout+stderr)
	searchFolder(t, dir)
}
