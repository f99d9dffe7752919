package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints/file"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/synth"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/recommender/recsource"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/cpu"
	"github.com/ringleader-dev/ringleader/worker/engine"
)

// TestPromiseWithItemIDs: the learned vectors of items have the same bits on any cluster.
func TestPromiseWithItemIDs(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	jobFile := writeJob(t, 20)
	for _, reduction := range []string{"exact64", "exact32"} {
		set := []string{"--set", "what.model.item_ids=true", "--set", "what.reduction=" + reduction}
		if reduction == "exact32" {
			set = append(set, "--set", "what.loss.full_windows=true", "--set", "what.loss.weights=tokens")
		}
		one, want := runLocal(t, jobFile, set...)
		three, got := runLocal(t, jobFile, append(set, "--workers", "3", "--fault", "kill:worker:1@10")...)
		if got.StateDigest != want.StateDigest || tensorFiles(t, three) != tensorFiles(t, one) || len(got.Generations) != 2 {
			t.Errorf("%s: state digest %s in %d generations, want %s in 2", reduction, got.StateDigest, len(got.Generations), want.StateDigest)
		}
	}
}

// TestItemIDsOnOtherData gives a checkpoint with learned vectors a grown catalogue, and one that
// has grown from the same import by other items.
func TestItemIDsOnOtherData(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	dir := t.TempDir()
	// makeData runs a command of "data" on a log with 20 items.
	makeData := func(name string, day int, command ...string) string {
		log, out := "user,item,time\n", filepath.Join(dir, name)
		for i := range 600 {
			log += fmt.Sprintf("u%d,%s%d,%d\n", i%60, name, (i*i+i/7)%20, 1_700_000_000+day*86400+i*1000)
		}
		if err := os.WriteFile(out+".csv", []byte(log), 0o644); err != nil {
			t.Fatal(err)
		}
		mustRun(t, append(append([]string{"data"}, command...), out+".csv", "--out", out)...)
		return out
	}
	base := makeData("base", 0, "import", "--holdout", "0.3")
	left, right := makeData("left", 10, "add", base), makeData("right", 10, "add", base)
	grown := makeData("grown", 20, "add", left)

	jobFile := writeJob(t, 4)
	on := func(data string, args ...string) []string {
		return append(args, "--set", "what.data="+data, "--set", "what.model.item_ids=true")
	}
	plain, _ := runLocal(t, jobFile, "--set", "what.data="+base)
	run, _ := runLocal(t, jobFile, on(left, "--start-from", plain)...)
	runLocal(t, jobFile, on(grown, "--start-from", run)...)
	mustRun(t, "embed", "--checkpoint", run, "--data", grown, "--out", filepath.Join(dir, "vectors"), "--towers-only")
	mustRun(t, "evaluate", "--checkpoint", run, "--data", grown, "--protocol", "last-item", "--towers-only", "--no-baselines")

	local := func(data string, args ...string) []string {
		return on(data, append([]string{"local", "--job", jobFile, "--dir", filepath.Join(t.TempDir(), "run")}, args...)...)
	}
	for _, c := range []struct {
		want string
		args []string
	}{
		{"it has other items", []string{"evaluate", "--checkpoint", run, "--data", right}},
		{"it has other items", []string{"embed", "--checkpoint", run, "--data", base, "--out", filepath.Join(dir, "refused")}},
		{"it has other items", local(right, "--start-from", run)},
		{"it has other items", local(right, "--resume", run, "--fork")},
		{"--start-from", local(grown, "--resume", run, "--fork")},
	} {
		if _, stderr, err := runProgram(t, c.args...); err == nil || !strings.Contains(stderr, c.want) {
			t.Errorf("%q: %v, %s; want an error with %q", c.args, err, stderr, c.want)
		}
	}
}

// smallDevice has no room for a block of more than 1 MiB.
type smallDevice struct{ device.Device }

func (d smallDevice) Malloc(bytes int) (uintptr, error) {
	if bytes > 1<<20 {
		return 0, &device.OutOfMemory{Device: d.Name(), Asked: bytes}
	}
	return d.Device.Malloc(bytes)
}

// TestItemIDsWithoutMemory: the error names the table that does not fit.
func TestItemIDsWithoutMemory(t *testing.T) {
	dir := t.TempDir()
	_, err := synth.Write(dir, synth.Options{Users: 20, Items: 5000, Dim: 64})
	noError(t, err)
	store, err := file.Open(dir)
	noError(t, err)
	defer store.Close()
	data, err := dataset.Open(t.Context(), store, t.TempDir())
	noError(t, err)
	defer data.Close()
	dev, err := cpu.Open(cpu.Options{Lanes: 1})
	noError(t, err)
	defer dev.Close()
	spec, err := job.Default("tiny")
	noError(t, err)
	spec.What.Steps, spec.What.Model.ItemIDs = 1, true
	source, err := recsource.OnData(t.Context(), spec.What, data)
	noError(t, err)
	defer source.Close()
	const want = "lower the number of items (what.model.item_ids learns 5000 x 64 parameters for them)"
	_, err = engine.Open(engine.Config{What: spec.What, Source: source, Device: smallDevice{dev}})
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("%v; want an error with %q", err, want)
	}
}
