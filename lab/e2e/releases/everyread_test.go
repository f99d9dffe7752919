package releases

import (
	"bufio"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/s3/minio"
	"github.com/ringleader-dev/ringleader/checkpoints/s3/miniotest"
	"github.com/ringleader-dev/ringleader/cluster/local"
	"github.com/ringleader-dev/ringleader/dataset/synth"
	"github.com/ringleader-dev/ringleader/internal/loopback"
	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/lab/e2e/internal/sample"
)

var failEvery = flag.Int("fail-every", 37, "TestEveryRead tries every Nth of its faults")

// reader is a command that reads the store at STORE. It writes its result to OUT.
type reader struct{ name, line string }

var (
	trainingReaders = []reader{
		{"resume", "local job.yaml --resume STORE/step-2"},
		{"fork", "local fork.yaml --resume STORE --fork"},
		{"start", "local job.yaml --start-from STORE"},
		{"export", "checkpoint export STORE --out OUT"},
	}
	bestReader = reader{"best", "checkpoint export STORE/step-best --out OUT"}
)

// TestEveryRead fails the reads of each command in turn. The command must return its undisturbed
// result, or else name the file in an error or a warning. Each store has a discarded run too.
//
// A single denial is tried for each request. The lasting failures are tried for each file.
func TestEveryRead(t *testing.T) {
	slowtest.Mark(t)
	server := miniotest.Start(t, os.Getenv(minio.Variable))
	server.MakeBucket("bucket")
	for _, kind := range []struct {
		name, what, best string
		python           func(*testing.T) string
		more             []reader
	}{
		{"builtin", "data: data, users_per_shard: 2, model: {preset: tiny, window: 8}", "", pythontest.NumPy, []reader{
			bestReader, {"evaluate", "evaluate STORE --data data --json OUT"}, {"serve", "serve STORE --data data --deadline 60s"},
		}},
		{"stream", "program: {file: counted.py, stream: true}, examples_per_shard: 2", ", best: {max: score}", pythontest.NumPy, []reader{
			bestReader, {"outputs", "job outputs STORE --dir OUT"},
		}},
		{"optimizer", "program: {file: margin.py, config: {margin: 1}}, optimizer: {name: program}, examples_per_shard: 2", "", pythontest.Torch, nil},
	} {
		t.Run(kind.name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, buildToday(t), t.TempDir(), kind.python(t))
			s.writeReadJobs(kind.what, kind.best, kind.more != nil)
			store := "s3://bucket/" + kind.name
			writer, _ := s.connectTo(t, server)
			writer.runCommand("local job.yaml --lanes 1 --dir first --set how.store=" + store)
			writer.runCommand("local job.yaml --lanes 1 --dir second --start-from first --set how.store=" + store)
			for _, r := range slices.Concat(trainingReaders, kind.more) {
				t.Run(r.name, func(t *testing.T) {
					t.Parallel()
					own, proxy := s.connectTo(t, server)
					own.sweepReads(proxy, strings.ReplaceAll(r.line, "STORE", store))
				})
			}
		})
	}
}

func (s *site) writeReadJobs(what, best string, evaluates bool) {
	_, err := synth.Write(filepath.Join(s.dir, "data"), synth.Options{Users: 90, Items: 60, Seed: 5})
	noError(s.T, err)
	for _, name := range []string{"counted.py", "margin.py"} {
		source, err := os.ReadFile(filepath.Join("testdata", name))
		noError(s.T, err)
		s.writeFile(name, string(source))
	}
	how := "checkpoint: {every: 2" + best + "}, deadlines: {hang: 5m, assemble: 5m}"
	if evaluates {
		how += ", evaluate: {every: 2}"
	}
	if !strings.Contains(what, "optimizer") {
		what += ", optimizer: {lr: 0.01}" // --start-from would choose a different default
	}
	text := fmt.Sprintf("what: {%s, steps: 4, shards: 1}\nhow: {%s}", what, how)
	s.writeFile("job.yaml", text)
	s.writeFile("fork.yaml", strings.NewReplacer("steps: 4", "steps: 6", "margin: 1", "margin: 5").Replace(text))
}

// connectTo returns a site in the same folder, which reaches a server through a proxy of its own.
func (s *site) connectTo(t *testing.T, server *miniotest.Server) (*site, *faultyS3) {
	proxy := startFaultyS3(t, server.Address)
	own := &site{T: t, binary: s.binary, dir: s.dir, environment: slices.Clone(s.environment)}
	for name, value := range server.Environment() {
		if value == server.Endpoint() {
			value = proxy.URL
		}
		own.environment = append(own.environment, name+"="+value)
	}
	return own, proxy
}

func (s *site) sweepReads(proxy *faultyS3, line string) {
	expected, said := s.tryReader(line, "")
	if expected == "" {
		s.Fatalf("%s fails without a fault:\n%s", line, said)
	}
	reads := proxy.plan(read{}, "")
	slices.SortFunc(reads, func(a, b read) int { return strings.Compare(fmt.Sprint(a), fmt.Sprint(b)) })
	var planned, tried, absorbed int
	for _, r := range reads {
		failures := []failure{deniedOnce}
		if r.repeat == 0 {
			failures = append(failures, deniedAlways, unavailable, truncated)
		}
		file := path.Base(r.name)
		if r.method == "LIST" {
			file = "list "
		}
		for _, how := range failures {
			planned++
			isOutline := file == checkpoints.OutlineName && how == deniedAlways // in every sample
			if (planned+sample.Seed())%*failEvery != 0 && !isOutline || how == truncated && r.method == http.MethodHead {
				continue
			}
			tried++
			proxy.plan(r, how)
			got, said := s.tryReader(line, file)
			if got == expected {
				absorbed++
			} else if !strings.Contains(said, file) {
				s.Errorf("%v is %s: the result is %.80q instead of %.80q, and nothing names the file:\n%s", r, how, got, expected, said)
			}
		}
	}
	s.Logf("%d requests, %d faults, %d with the undisturbed result", len(reads), tried, absorbed)
}

// tryReader returns the result of a command, which is empty if it has none, and what it prints.
// A job may wait for its store for ever, so a job that names the awaited file is ended.
func (s *site) tryReader(line, awaited string) (result, said string) {
	out := filepath.Join(s.TempDir(), "out")
	addresses, err := loopback.FreeAddresses(1)
	noError(s.T, err)
	verb, _, _ := strings.Cut(line, " ")
	switch verb {
	case "local":
		line += " --lanes 1 --dir OUT"
	case "serve":
		line += " --listen " + addresses[0]
	}
	ctx, cancel := context.WithTimeout(s.Context(), limit)
	defer cancel()
	cmd := s.newCommand(ctx, strings.ReplaceAll(line, "OUT", out))
	stderr, err := cmd.StderrPipe()
	noError(s.T, err)
	cmd.Stdout = cmd.Stderr
	noError(s.T, cmd.Start())
	for lines := bufio.NewScanner(stderr); lines.Scan(); {
		said += lines.Text() + "\n"
		if verb == "serve" && result == "" && strings.Contains(lines.Text(), addresses[0]) {
			result = s.askServer(addresses[0])
			killTree(cmd.Process.Pid)
		} else if verb == "local" && awaited != "" && strings.Contains(lines.Text(), awaited) {
			killTree(cmd.Process.Pid)
		}
	}
	if cmd.Wait() != nil {
		return result, said
	}
	switch verb {
	case "local":
		return s.runCommand("checkpoint digest", out), said
	case "job":
		out = filepath.Join(out, "weights.txt")
	}
	content, err := os.ReadFile(out)
	noError(s.T, err)
	return durations.ReplaceAllString(string(content), ""), said
}

// durations matches the fields of a report that differ between two calls.
var durations = regexp.MustCompile(`"\w*seconds": *[\d.e-]+`)

// askServer returns the items and scores that a server recommends to one user.
func (s *site) askServer(address string) string {
	client := http.Client{Timeout: limit, Transport: &http.Transport{DisableKeepAlives: true}}
	var answer struct{ Items json.RawMessage }
	noError(s.T, local.Poll(s.Context(), limit, "the server answers", func(context.Context) (bool, error) {
		response, err := client.Post("http://"+address+"/v1/recommend", "application/json", strings.NewReader(`{"user": "user000007", "count": 5}`))
		if err != nil {
			return false, err
		}
		defer response.Body.Close()
		return response.StatusCode != http.StatusServiceUnavailable, json.NewDecoder(response.Body).Decode(&answer)
	}))
	return string(answer.Items)
}
