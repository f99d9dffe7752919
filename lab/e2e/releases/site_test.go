package releases

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/cluster/local"
	"github.com/ringleader-dev/ringleader/internal/loopback"
)

// here names the folder of a site in jobs, which have absolute paths. All processes run in that
// folder, so an archive works wherever it is unpacked.
const here = "/proc/self/cwd"

// limit bounds each command and each wait.
const limit = 6 * time.Minute

// site is a folder in which one version of the binary works.
type site struct {
	*testing.T
	binary, dir string
	environment []string
	prefix      []string // of each command; see moveTo
	address     string   // set by startCoordinator
	api, bearer string   // set by startCoordinator
	// The runs in dir come from another class of machine, so commands may have to waive other-host.
	isOtherClass bool
}

// newSite returns a site in which python3 is the given interpreter.
func newSite(t *testing.T, binary, dir, python string) *site {
	return &site{T: t, binary: binary, dir: dir, environment: append(os.Environ(),
		"PATH="+filepath.Dir(python)+":"+os.Getenv("PATH"), "PYTHONDONTWRITEBYTECODE=1", "RINGLEADER_TOKEN_FILE=token")}
}

// newCommand splits a command line at blanks, and lets args follow.
func (s *site) newCommand(ctx context.Context, line string, args ...string) *exec.Cmd {
	words := slices.Concat(s.prefix, []string{s.binary}, strings.Fields(line), args)
	cmd := exec.CommandContext(ctx, words[0], words[1:]...)
	cmd.Dir, cmd.Env = s.dir, s.environment
	return cmd
}

func (s *site) tryCommand(line string, args ...string) (stdout string, err error) {
	ctx, cancel := context.WithTimeout(s.Context(), limit)
	defer cancel()
	cmd := s.newCommand(ctx, line, args...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("ringleader %s: %w\n%s", line, err, stderr.Bytes())
	}
	return string(out), err
}

// runCommand returns the standard output of a command, which must succeed.
func (s *site) runCommand(line string, args ...string) string {
	s.Helper()
	out, err := s.tryCommand(line, args...)
	if err != nil && s.isOtherClass && strings.Contains(err.Error(), "objection other-host") {
		out, err = s.tryCommand(line+" --set=what.program.waive=[other-host]", args...)
	}
	noError(s.T, err)
	return out
}

// startDaemon starts a process. stop, or the end of the test, kills it.
func (s *site) startDaemon(line string, environment ...string) (stop func()) {
	s.Helper()
	ctx, cancel := context.WithCancel(s.Context())
	cmd := s.newCommand(ctx, line)
	cmd.Env, cmd.WaitDelay = append(cmd.Environ(), environment...), time.Second
	var log bytes.Buffer
	cmd.Stderr = &log
	noError(s.T, cmd.Start())
	stop = func() {
		cancel()
		_ = cmd.Wait() // the process was killed
	}
	s.Cleanup(func() {
		if stop(); s.Failed() {
			s.Logf("ringleader %s:\n%s", line, log.Bytes())
		}
	})
	return stop
}

// startCoordinator starts a coordinator at a new address, and waits until it leads.
func (s *site) startCoordinator(flags ...string) (stop func()) {
	s.Helper()
	addresses, err := loopback.FreeAddresses(2)
	noError(s.T, err)
	s.environment = append(s.environment, "RINGLEADER_COORDINATORS="+addresses[0])
	s.address = addresses[0]
	s.api = "http://" + addresses[1]
	s.bearer = strings.TrimSpace(s.runCommand("token issue --role admin --name operator"))
	stop = s.startDaemon(fmt.Sprintf("coordinator --data-dir coordinator --bind %s --peers %[1]s --http %s --stores %s/jobs %s",
		addresses[0], addresses[1], here, strings.Join(flags, " ")))
	noError(s.T, local.Poll(s.Context(), limit, "the coordinator leads", func(context.Context) (bool, error) {
		_, err := s.tryCommand("coordinator list")
		return err == nil, nil
	}))
	return stop
}

func (s *site) startWorker(flags string, environment ...string) (stop func()) {
	s.Helper()
	return s.startDaemon(s.describeWorker(flags), environment...)
}

// awaitIdleWorkers waits until so many workers are idle, and have reported their load.
func (s *site) awaitIdleWorkers(count int) {
	s.Helper()
	noError(s.T, local.Poll(s.Context(), limit, "the workers are idle", func(context.Context) (bool, error) {
		listed, err := s.tryCommand("worker list --json")
		return strings.Count(listed, `"state": "idle"`) == count && strings.Count(listed, `"load"`) == count, err
	}))
}

// describeWorker returns the command line of a worker that runs programs.
func (s *site) describeWorker(flags string) string {
	me, err := user.Current()
	noError(s.T, err)
	return "worker --dir worker --lanes 1 --allow-programs --program-user " + me.Username + " " + flags
}

// callAPI returns the status and the body of an answer of the HTTP API.
func (s *site) callAPI(method, path, body, key string) (status int, answer string) {
	s.Helper()
	request, err := http.NewRequestWithContext(s.Context(), method, s.api+path, strings.NewReader(body))
	noError(s.T, err)
	request.Close = true
	request.Header.Set("Authorization", "Bearer "+s.bearer)
	request.Header.Set("Content-Type", "application/json")
	if key != "" {
		request.Header.Set("Idempotency-Key", key)
	}
	response, err := http.DefaultClient.Do(request)
	noError(s.T, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	noError(s.T, err)
	return response.StatusCode, string(text)
}

// awaitEnd waits until a job has ended in a state, and returns the job's store.
func (s *site) awaitEnd(key, state string) (store string) {
	s.Helper()
	_, err := s.tryCommand("job watch", key)
	var j struct {
		State string
		Spec  struct{ How struct{ Store string } }
	}
	noError(s.T, json.Unmarshal([]byte(s.runCommand("job show --json", key)), &j))
	if j.State != state {
		s.Fatalf("job %s is %s, want %s: %v", key, j.State, state, err)
	}
	return j.Spec.How.Store
}

// describeClass returns what must be equal for a worker to continue a job that has begun.
func (s *site) describeClass(python string) string {
	s.Helper()
	_, class, _ := strings.Cut(s.runCommand("version"), "\n")
	versions, err := exec.CommandContext(s.Context(), python, "-c", "import sys, numpy; print(sys.version.split()[0], numpy.__version__)").Output()
	noError(s.T, err)
	return class + string(versions)
}

// describeTorchClass is describeClass for programs with PyTorch or JAX, whose bits depend on the
// model of the processor too.
func (s *site) describeTorchClass(python string) string {
	s.Helper()
	const script = `from importlib.metadata import version
print(*map(version, ["torch", "jax", "optax"]), {line for line in open("/proc/cpuinfo") if line.startswith("model name")})`
	versions, err := exec.CommandContext(s.Context(), python, "-c", script).Output()
	noError(s.T, err)
	return s.describeClass(python) + string(versions)
}

func (s *site) readFile(name string) string {
	s.Helper()
	text, err := os.ReadFile(filepath.Join(s.dir, name))
	noError(s.T, err)
	return string(text)
}

func (s *site) writeFile(name, text string) {
	s.Helper()
	noError(s.T, os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o600))
}
