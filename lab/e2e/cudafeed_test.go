package e2e

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset/synth"
	"github.com/ringleader-dev/ringleader/internal/stats"
)

// This file trains the job of `job init --device cuda` at its real size, on an emulated GPU whose
// work only takes time: see worker/device/cuda/emulation/timing.h.

var (
	feedBefore = flag.String("feed-before", "", "BenchmarkFeed also measures this binary with kernels")
	feedPage   = flag.String("feed-page", "", "BenchmarkFeed writes its table into this page")
)

// timedStep is the emulation's report of one step of one worker.
type timedStep struct{ shards, seconds, busy, longestIdle, waits, uploaded, uploadedIdle, memory float64 }

// timedSteps are those of one worker.
type timedSteps []timedStep

// median leaves out the first half of the steps, in which memory grows and the vectors arrive.
func (s timedSteps) median(figure func(timedStep) float64) float64 {
	var values []float64
	for _, step := range s[len(s)/2:] {
		values = append(values, figure(step))
	}
	return stats.Median(values)
}

func (s timedSteps) longestIdle() (seconds float64) {
	for _, step := range s {
		seconds = max(seconds, step.longestIdle)
	}
	return seconds
}

func writeFeedData(t testing.TB, users, items int) string {
	dir := filepath.Join(t.TempDir(), "data")
	o := synth.Options{Users: users, Items: items, Actions: 800, Topics: 16, Dim: 256, Days: 180, Holdout: -1, Seed: 1}
	if _, err := synth.Write(dir, o); err != nil {
		t.Fatal(err)
	}
	return dir
}

// timedJob is a run in which the kernels of a shard take shardMS milliseconds.
type timedJob struct {
	binary, data                    string
	workers, shards, steps, shardMS int
	checkpointEvery                 int
	wantsOnePass                    bool
}

func (j timedJob) run(t testing.TB) (steps timedSteps) {
	dir := t.TempDir()
	defer os.RemoveAll(dir) // its checkpoints are large
	text, err := exec.CommandContext(t.Context(), j.binary, "job", "init", "--device", "cuda").Output()
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, "job.yaml"), text, 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
	settings := []string{
		"what.data=" + j.data, fmt.Sprint("what.shards=", j.shards), fmt.Sprint("what.steps=", j.steps),
		fmt.Sprint("how.workers.min=", j.workers), fmt.Sprint("how.checkpoint.every=", j.checkpointEvery),
		"how.deadlines.hang=2m", "how.deadlines.assemble=5m", "how.deadlines.store=5m",
	}
	local := []string{"local", "--job", "job.yaml", "--dir", "run", "--workers", fmt.Sprint(j.workers)}
	cmd := exec.CommandContext(t.Context(), j.binary, append(local, setFlags(settings)...)...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), fmt.Sprintf("RINGLEADER_EMULATION=shard=%d,memory=80000", j.shardMS))
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v:\n%s", err, out)
	}
	logs, _ := filepath.Glob(filepath.Join(dir, "run", "logs", "*")) // the pattern is valid
	for _, file := range logs {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if steps = parseTimedSteps(string(text)); len(steps) >= j.steps {
			if j.wantsOnePass && !strings.Contains(string(text), "summed in one pass") {
				t.Errorf("want sums in one pass:\n%s", text)
			}
			return steps
		}
	}
	t.Fatalf("no worker's log has %d steps:\n%s", j.steps, out)
	return nil
}

func parseTimedSteps(log string) (steps timedSteps) {
	for line := range strings.Lines(log) {
		var s timedStep
		if _, err := fmt.Sscanf(line, "emulation: step of %f shards: %f s, busy %f s, longest idle %f s, %f waits, %f bytes up, %f while idle, %f in use",
			&s.shards, &s.seconds, &s.busy, &s.longestIdle, &s.waits, &s.uploaded, &s.uploadedIdle, &s.memory); err == nil {
			steps = append(steps, s)
		}
	}
	return steps
}

// TestCUDAFeed counts what a member of a gang asks of its GPU in a step. The catalogue is small, so
// that it arrives within the first steps; its size changes no later count.
func TestCUDAFeed(t *testing.T) {
	requireCUDA(t)
	requireEmulation(t, "")
	steps := timedJob{binary: os.Getenv(cudaVariable), data: writeFeedData(t, 2048, 20_000), workers: 2, shards: 2, steps: 7, shardMS: 25, wantsOnePass: true}.run(t)
	const parameters = 46_754_425
	const sumBytes = 4*parameters + 2*parameters/256 // words and exponents
	last := steps[len(steps)-1]
	if batch := last.uploaded - sumBytes; batch < 1e6 || batch > 3e6 || last.waits > 90 || last.memory > 11e9 {
		t.Errorf("%+v: want a batch of 1 to 3 MB besides %d bytes of the sum, up to 90 waits, and up to 11 GB", last, sumBytes)
	}
}

// BenchmarkFeed is `make bench-feed`. It needs an idle machine.
func BenchmarkFeed(b *testing.B) {
	if os.Getenv(cudaVariable) == "" {
		b.Skip(cudaVariable + " is not set: run make bench-feed")
	}
	data := writeFeedData(b, 8192, 300_000)
	if *feedBefore != "" {
		fmt.Printf("%s:\n\n%s\n", *feedBefore, measureFeed(b, *feedBefore, data))
	}
	table := measureFeed(b, os.Getenv(cudaVariable), data)
	fmt.Print(table)
	if *feedPage == "" {
		return
	}
	const begin, end = "<!-- feed: begin -->\n", "<!-- feed: end -->"
	page, err := os.ReadFile(*feedPage)
	before, rest, _ := strings.Cut(string(page), begin)
	_, after, found := strings.Cut(rest, end)
	if !found {
		b.Fatalf("%s has no place for the table: %v", *feedPage, err)
	}
	if err := os.WriteFile(*feedPage, []byte(before+begin+"\n"+table+"\n"+end+after), 0o644); err != nil {
		b.Fatal(err)
	}
}

func measureFeed(b *testing.B, binary, data string) string {
	var table strings.Builder
	table.WriteString("| workers x shards | kernels of a shard | step | GPU busy | waits in a step | uploaded for a shard | GPU memory |\n|---|---|---|---|---|---|---|\n")
	alone, gang := timedJob{binary: binary, data: data, workers: 1, shards: 8, steps: 14}, timedJob{binary: binary, data: data, workers: 2, shards: 2, steps: 40}
	for _, j := range []timedJob{alone, gang} {
		for _, j.shardMS = range []int{68, 25} {
			s := j.run(b)
			fmt.Fprintf(&table, "| %d x %d | %d ms | %.0f ms | %.0f %% | %.0f | %.1f MB | %.1f GB |\n", j.workers, j.shards/j.workers, j.shardMS,
				s.median(func(s timedStep) float64 { return 1e3 * s.seconds }),
				s.median(func(s timedStep) float64 { return 100 * s.busy / s.seconds }),
				s.median(func(s timedStep) float64 { return s.waits }),
				s.median(func(s timedStep) float64 { return s.uploaded / s.shards / 1e6 }), s[len(s)-1].memory/1e9)
		}
	}
	alone.steps, alone.shardMS, alone.checkpointEvery = 7, 68, 4
	s := alone.run(b)
	start, saving := s[:len(s)-6], s[len(s)-3:]
	fmt.Fprintf(&table, "\nOne worker's GPU waits %.1f s for the first parameters. Its longest pause during a checkpoint is %.0f ms.\n",
		start.longestIdle(), 1e3*saving.longestIdle())
	return table.String()
}
