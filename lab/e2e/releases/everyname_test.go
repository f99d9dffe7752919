package releases

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/internal/place"
	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/lab/e2e/internal/sample"
)

// TestEveryName tries each form of name through each way in. The store has three runs: that of the
// directory "first", that of the job "second", and an unfinished one.
func TestEveryName(t *testing.T) {
	s := newLabelledSite(t)
	s.writeFile("token", s.runCommand("token new"))
	s.startCoordinator()
	s.startWorker("")
	store := here + "/jobs/nightly"
	flags := " job.yaml --set how.checkpoint.keep=9 --set how.store=" + store
	s.runCommand("local --lanes 1 --dir first" + flags)
	first := s.listByStep(store, 1)
	s.writeFile(".inputs", "0 1 0")
	s.runCommand("job submit --wait --key second" + flags)
	second := s.listByStep(store, 2)
	s.writeFile(".inputs", "0 2 0")
	s.runCommand("local --lanes 1 --dir third --stop-at 4" + flags)
	original := filepath.Join(s.dir, "jobs/nightly", first["4"].Directory)
	for _, name := range []string{"copies/renamed", "copies/step-6", "copies/step-best"} {
		noError(t, os.CopyFS(filepath.Join(s.dir, name), os.DirFS(original)))
	}
	noError(t, os.Symlink(original, filepath.Join(s.dir, "link")))

	meanings := map[string]listedCheckpoint{
		here + "/copies/renamed": first["4"], here + "/copies/step-6": first["4"], here + "/copies/step-best": first["4"],
		here + "/link": first["4"], "file://" + store + "/step-4/": second["4"], store + "/step-best/": second["best"],
	}
	for run, steps := range map[string]map[string]listedCheckpoint{here + "/first": first, "second": second, store: second} {
		meanings[run] = steps["8"]
		meanings[run+"/step-best"] = steps["best"]
		meanings[run+"/step-00000004"] = steps["4"]
		meanings[run+"/"+steps["2"].Directory] = steps["2"]
	}
	meanings["second/step-last"] = second["8"]
	meanings[store+"/step-last"] = s.listByStep(store, 3)["4"]
	for way, ask := range s.listWaysIn() {
		t.Run(way, func(t *testing.T) {
			for _, name := range sample.Slice(t, 3, slices.Sorted(maps.Keys(meanings))) {
				if way == "job file" && !place.IsAbsolute(name) {
					continue // there, a relative name is a path
				}
				// A checkpoint's folder has half of its digest, and a copy has its own name.
				said, err := ask(name)
				isCopy := strings.HasSuffix(way, "fork") && strings.Contains(name, "/copies/") && strings.Contains(said, name)
				if expected := meanings[name].StateDigest[:8]; err != nil || !strings.Contains(said, expected) && !isCopy {
					t.Errorf("%s: expected the state %s, got %v\n%s", name, expected, err, said)
				}
			}
		})
	}
	s.checkOutput("job logs --json "+store, `(?s)"run":1.*"run":2.*"run":3`)
	s.checkOutput("job outputs second", `command.txt.*run 3, not run 2`)
	if _, answer := s.callAPI("GET", "/v1/jobs/second/outputs", "", ""); !strings.Contains(answer, "run 3, not run 2") {
		t.Errorf("the outputs have no warning: %s", answer)
	}
	s.runCommand("job submit job.yaml --key tuned --start-from first")
	s.checkOutput("job show tuned", `started from .*`+first["8"].Directory)
}

type listedCheckpoint struct {
	Directory   string
	StateDigest string `json:"state_digest"`
	Step        int
	Runs        []int
	Best        bool
}

// listByStep returns the checkpoints of a store's latest run by their steps, and under "best".
func (s *site) listByStep(store string, run int) map[string]listedCheckpoint {
	var all []listedCheckpoint
	noError(s.T, json.Unmarshal([]byte(s.runCommand("checkpoint list --json", store)), &all))
	own := map[string]listedCheckpoint{}
	for _, c := range all {
		if slices.Contains(c.Runs, run) {
			own[fmt.Sprint(c.Step)] = c
		}
		if c.Best {
			own["best"] = c
		}
	}
	return own
}

// listWaysIn returns functions that pass a name to the product. Their answers identify the
// checkpoint that it has taken.
func (s *site) listWaysIn() map[string]func(name string) (string, error) {
	command := func(line string) func(string) (string, error) {
		return func(name string) (string, error) { return s.tryCommand(line, name) }
	}
	submit := func(flags string) func(string) (string, error) {
		return func(name string) (string, error) {
			id, err := s.tryCommand("job submit job.yaml --set what.steps=9 " + flags + name)
			if err != nil {
				return "", err
			}
			return s.awaitRecord(strings.TrimSpace(id))
		}
	}
	post := func(what, more string) (string, error) {
		_, answer := s.callAPI("POST", "/v1/jobs", fmt.Sprintf(
			`{"job": {"what": {"program": {"file": "train.py", "source": %q, "env": {"INPUTS": %q}}, "examples_per_shard": 128, "shards": 1, "steps": 9%s}}%s}`,
			s.readFile("train.py"), s.dir+"/.inputs", what, more), "")
		var j struct{ ID string }
		if err := json.Unmarshal([]byte(answer), &j); err != nil || j.ID == "" {
			return "", errors.New(answer)
		}
		return s.awaitRecord(j.ID)
	}
	return map[string]func(string) (string, error){
		"digest":        command("checkpoint digest"),
		"show":          command("checkpoint show --json"),
		"compare":       command("runs compare --json=-"),
		"submit":        submit("--start-from="),
		"job file":      submit("--set=what.start.from="),
		"worker's fork": submit("--open-on-worker --fork --resume="),
		"HTTP":          func(name string) (string, error) { return post(fmt.Sprintf(`, "start": {"from": %q}`, name), "") },
		"HTTP fork":     func(name string) (string, error) { return post("", fmt.Sprintf(`, "resume": %q, "fork": true`, name)) },
		"Python":        s.askPython,
		"export": func(name string) (string, error) {
			return s.tryCommand("checkpoint export --json --out", filepath.Join(s.TempDir(), "model.safetensors"), name)
		},
		"local": func(name string) (string, error) {
			dir := s.TempDir()
			_, err := s.tryCommand("local job.yaml --lanes 1 --set what.steps=1 --dir", dir, "--start-from", name)
			spec, _ := os.ReadFile(filepath.Join(dir, open.RunJob)) // missing after an error
			return string(spec), err
		},
	}
}

// awaitRecord returns a job's spec and history, once it has succeeded.
func (s *site) awaitRecord(id string) (string, error) {
	if _, err := s.tryCommand("job watch", id); err != nil {
		return "", err
	}
	return s.tryCommand("job show --json", id)
}

func (s *site) askPython(name string) (string, error) {
	library := s.TempDir() // laid out like the wheel
	noError(s.T, os.CopyFS(filepath.Join(library, "ringleader"), os.DirFS("../../../python/ringleader")))
	noError(s.T, os.MkdirAll(filepath.Join(library, "ringleader/bin"), 0o700))
	noError(s.T, os.Symlink(s.binary, filepath.Join(library, "ringleader/bin/ringleader")))
	cmd := exec.CommandContext(s.Context(), pythontest.NumPy(s.T), "-c", "import ringleader, sys; print(ringleader.Run(sys.argv[1]).digest())", name)
	cmd.Dir = s.dir
	cmd.Env = append(slices.Clone(s.environment), "PYTHONPATH="+library)
	out, err := cmd.CombinedOutput()
	return string(out), err
}
