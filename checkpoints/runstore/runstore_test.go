package runstore

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/mem"
	"github.com/ringleader-dev/ringleader/internal/testkit/faketime"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// write adds a checkpoint to a store, once for each origin. A nil origin stands for version 0.8.
func write(t *testing.T, store *mem.Store, step int, origins ...*checkpoints.Origin) (dir string) {
	dir = fmt.Sprintf("step-%08d-00000000", step)
	for _, o := range origins {
		if o != nil {
			noError(t, checkpoints.WriteOrigin(t.Context(), store, dir, *o))
		}
		store.Set(dir+"/"+checkpoints.ManifestName, []byte("{}"))
	}
	return dir
}

func forkOf(run int, state string) *checkpoints.Origin {
	return &checkpoints.Origin{Run: run, Fork: true, Source: checkpoints.Source{URL: "/base", State: state}}
}

// TestRetireKeepsInDoubt: run 2 deletes only what it alone is known to have written.
func TestRetireKeepsInDoubt(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		store := mem.New()
		own := forkOf(2, "aa")
		damaged := write(t, store, 6, own)
		store.Set(damaged+"/"+checkpoints.OriginName, []byte("{"))
		store.Set(write(t, store, 7, forkOf(1, "aa"))+"/"+checkpoints.OriginName, []byte("{"))
		for dir, want := range map[string]string{
			write(t, store, 1, own, own):             "",
			write(t, store, 2, forkOf(1, "aa"), own): "another run",
			write(t, store, 3, own, forkOf(3, "aa")): "another run",
			write(t, store, 4, nil, own):             "another run",
			write(t, store, 5, forkOf(2, "bb")):      "another run", // that began at the same time
			damaged:                                  "damaged",
			write(t, store, 7, own):                  "another run",
		} {
			why, err := Retire(t.Context(), store, dir, own)
			noError(t, err)
			isKept := store.Bytes(dir+"/"+checkpoints.ManifestName) != nil
			if !strings.Contains(why, want) || isKept != (want != "") {
				t.Errorf("%s: kept is %t, because of %q; want %q", dir, isKept, why, want)
			}
		}
		archived := write(t, store, 8, own)
		store.Refuse("open", checkpoints.ErrDenied)
		if _, err := Retire(t.Context(), store, archived, own); err == nil || store.Bytes(archived+"/"+checkpoints.ManifestName) == nil {
			t.Errorf("an unreadable checkpoint: %v; want it kept, with an error", err)
		}
	})
}

// TestTwoAttemptsAtOnce: both get one number. They are one run only if they have the same source.
func TestTwoAttemptsAtOnce(t *testing.T) {
	store := mem.New()
	first := write(t, store, 1, forkOf(1, "aa"), forkOf(1, "aa"))
	store.Age(time.Second)
	second := write(t, store, 2, forkOf(1, "bb"))
	c, err := Read(t.Context(), store)
	noError(t, err)
	if len(c.Runs) != 2 || c.Find(forkOf(1, "aa")).Newest().Dir != first || c.Runs[0].Newest().Dir != second || c.NextNumber() != 2 {
		t.Errorf("%d runs, of which the latest is %+v", len(c.Runs), c.Runs[0])
	}
}

// TestNightsOfEqualRuns: an origin drops its oldest writers rather than grow beyond what readers
// accept, and a directory's record brings such a run back.
func TestNightsOfEqualRuns(t *testing.T) {
	const nights = 100
	store := mem.New()
	var dir string
	for run := 1; run <= nights; run++ {
		dir = write(t, store, 9, &checkpoints.Origin{Run: run, Key: strings.Repeat("k", 1000), End: &checkpoints.End{Complete: true}})
	}
	c, err := Read(t.Context(), store)
	noError(t, err)
	if c.FindResult().Number() != nights || c.FindNumber(1) != nil || !c.Checkpoints[0].Origin.HasUnlisted {
		t.Fatalf("%d runs, and the result is that of run %d", len(c.Runs), c.FindResult().Number())
	}
	c.Restore(checkpoints.Origin{Run: 1}, dir)
	if !c.FindNumber(1).IsComplete() {
		t.Error("the restored run is not complete")
	}
}

// TestReaderReadsOnlyChanges: a server polls a store with many checkpoints.
func TestReaderReadsOnlyChanges(t *testing.T) {
	store := mem.New()
	for step := range 5000 {
		write(t, store, step, &checkpoints.Origin{Run: 1 + step/2})
	}
	var r Reader
	var requests []int
	for range 2 {
		store.Inject(nil)
		c, err := r.Read(t.Context(), store)
		noError(t, err)
		requests = append(requests, store.Ops())
		write(t, store, 0, &checkpoints.Origin{Run: c.NextNumber()})
	}
	if !slices.Equal(requests, []int{5001, 2}) {
		t.Errorf("%v requests; want a listing with all origins, and then one with the changed origin", requests)
	}
}
