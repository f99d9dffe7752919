package removal

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/mem"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/written"
	"github.com/ringleader-dev/ringleader/internal/testkit/faketime"
)

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// training is a job that writes checkpoints of a run, its curves and its log.
type training struct {
	id       string
	run      int
	steps    []ringleader.Step
	unlisted bool // its version made no lists
}

// write trains for a minute, and returns the job.
func (x training) write(t *testing.T, store *mem.Store) Job {
	j := Job{ID: x.id, Submitted: time.Now(), HasTrained: true}
	time.Sleep(time.Minute)
	names := []string{"logs/" + x.id + ".jsonl", fmt.Sprintf("metrics/events.out.tfevents.%010d.generation-000001.step-1", time.Now().Unix())}
	for _, name := range names {
		store.Set(name, fmt.Appendf(nil, `{"job":%q}`, x.id))
	}
	for _, step := range x.steps {
		st := checkpoints.Start(1, []checkpoints.Tensor{{Name: "w", Shape: []int{1}, Data: []float32{1}}})
		st.Step = step
		dir := checkpoints.Dir(step, st.Digest())
		noError(t, checkpoints.WriteOrigin(t.Context(), store, dir, checkpoints.Origin{Run: x.run}))
		_, err := checkpoints.Write(t.Context(), store, "", st, []byte("{}"), checkpoints.Manifest{Volatile: checkpoints.Volatile{Time: time.Now()}})
		noError(t, err)
		names, j.Checkpoints = append(names, dir), []string{dir} // an archived job knows only some
	}
	list := written.NewWriter(x.id)
	for _, name := range names {
		if !x.unlisted {
			noError(t, list.Announce(t.Context(), store, name, 0))
		}
	}
	j.Ended = time.Now()
	time.Sleep(time.Minute)
	return j
}

// TestCopyChangesNothing deletes the job "own" from a store, and from copies whose files have other
// times. Each loses the same files.
func TestCopyChangesNothing(t *testing.T) {
	steps := func(s ...ringleader.Step) []ringleader.Step { return s }
	own := training{id: "own", run: 2, steps: steps(10, 20)}
	for name, x := range map[string]struct {
		jobs  []training
		gone  []int // the steps of the checkpoints
		whole bool  // the store stays as it is
	}{
		"alone":                     {jobs: []training{own}, gone: []int{10, 20}},
		"an earlier run":            {jobs: []training{{id: "a", run: 1, steps: steps(30)}, own}, gone: []int{10, 20}},
		"an earlier part":           {jobs: []training{{id: "a", run: 2, steps: steps(5)}, own}, gone: []int{10, 20}},
		"an earlier attempt":        {jobs: []training{{id: "a", run: 2}, own}, gone: []int{10, 20}},
		"a shared checkpoint":       {jobs: []training{{id: "a", run: 1, steps: steps(10)}, own}, gone: []int{20}},
		"a continuation":            {jobs: []training{own, {id: "a", run: 2, steps: steps(30)}}, whole: true},
		"a continuation from early": {jobs: []training{own, {id: "a", run: 2, steps: steps(15)}}, gone: []int{20}},
		"a later run":               {jobs: []training{own, {id: "a", run: 3, steps: steps(5)}}, whole: true},
		"a run that has just begun": {jobs: []training{own, {id: "a", run: 2}}, whole: true},
	} {
		for versions := range 4 { // which of the two make lists
			faketime.Test(t, func(t *testing.T) {
				store := mem.New()
				var deleted Job
				for _, j := range x.jobs {
					j.unlisted = j.id == "own" && versions&1 != 0 || j.id != "own" && len(j.steps) > 0 && versions&2 != 0
					if described := j.write(t, store); j.id == "own" {
						deleted = described
					}
				}
				store.Set("logs/mine.jsonl", []byte("{}"))
				store.Set("outputs/mine.txt", nil)
				want := plan(t, store, deleted)
				var gone []int
				for _, file := range want {
					if step, _ := checkpoints.StepOfDir(strings.TrimSuffix(file, "/"+checkpoints.ManifestName)); step > 0 {
						gone = append(gone, int(step))
					} else if strings.Contains(file, "mine") || file == "logs/a.jsonl" {
						t.Errorf("%s, versions %d: %s goes", name, versions, file)
					}
				}
				if !slices.Equal(gone, x.gone) || slices.Contains(want, "logs/own.jsonl") == x.whole {
					t.Errorf("%s, versions %d: %q go; want the steps %v", name, versions, want, x.gone)
				}
				if files, _ := store.List(t.Context(), ""); len(x.jobs) == 1 && len(files) != len(want)+2 {
					t.Errorf("%s, versions %d: only %q go of %v", name, versions, want, files)
				}
				for seed := range uint64(6) {
					resetTimes(t, store, seed)
					if got := plan(t, store, deleted); !slices.Equal(got, want) {
						t.Errorf("%s, versions %d: a copy loses %q instead of %q", name, versions, got, want)
					}
				}
			})
		}
	}
}

// plan returns the files that go with a job.
func plan(t *testing.T, store checkpoints.Store, j Job) (names []string) {
	c, err := Read(t.Context(), store, nil, []Job{j})
	noError(t, err)
	if c.FindContinuation() != "" {
		return nil
	}
	gone, _, _ := c.SortFiles()
	for _, f := range gone {
		names = append(names, f.Name)
	}
	return names
}

// resetTimes writes all files again in a random order. Odd seeds date them back.
func resetTimes(t *testing.T, store *mem.Store, seed uint64) {
	files, err := store.List(t.Context(), "")
	noError(t, err)
	for _, i := range rand.New(rand.NewPCG(seed, 0)).Perm(len(files)) {
		store.Set(files[i].Name, store.Bytes(files[i].Name))
		time.Sleep(time.Second)
	}
	store.Age(time.Duration(seed%2) * 24 * time.Hour)
}
