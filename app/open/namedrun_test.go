package open_test

import (
	"errors"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/curves"
	"github.com/ringleader-dev/ringleader/checkpoints/mem"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/runmodel"
	"github.com/ringleader-dev/ringleader/internal/testkit/faketime"
	"github.com/ringleader-dev/ringleader/job"
)

func testWorld(t *testing.T, test func(*testing.T, *world)) {
	shared := newFixtures(t)
	faketime.Test(t, func(t *testing.T) { test(t, newWorld(t, shared, runmodel.Program)) })
}

// trainLabels trains with a version of the labels, and returns the last checkpoint that it writes.
func (w *world) trainLabels(c runmodel.Command, labels int) string {
	got := w.Train(c, runmodel.Inputs{Labels: labels}, runmodel.Denial{})
	if len(got.Written) == 0 {
		w.t.Fatalf("%v: %s", c, got.Refusal)
	}
	return got.Written[len(got.Written)-1]
}

// checkName compares the checkpoint of a name, or its error, with a text.
func checkName(t *testing.T, o open.Stores, name, want string) {
	t.Helper()
	c, err := o.VerifyCheckpoint(t.Context(), name, io.Discard)
	if err != nil && (checkpoints.IsDir(want) || !strings.Contains(err.Error(), want)) || err == nil && path.Base(c.URL) != want {
		t.Errorf("%s stands for %+v, %v; want %s", name, c, err, want)
	}
}

// TestServerWaitsForCompletion: a server follows its run, and no half-trained other one.
func TestServerWaitsForCompletion(t *testing.T) {
	testWorld(t, func(t *testing.T, w *world) {
		server := w.relayStore().Following(nil)
		checkName(t, server, storeURL, w.trainLabels(runmodel.Command{Name: "a", StopAt: 2}, 0))
		yesterday := w.trainLabels(runmodel.Command{Name: "a", StopAt: 4}, 0)
		checkName(t, server, storeURL, yesterday)
		w.trainLabels(runmodel.Command{Name: "b", FromScratch: true, Ending: runmodel.Kill, After: 3}, 1)
		checkName(t, server, storeURL, yesterday)
		checkName(t, server, storeURL, w.trainLabels(runmodel.Command{Name: "b"}, 1))

		w.store.Store = mem.New() // the nightly script empties the store first
		server.Relayed = w.relayStore().Relayed
		w.trainLabels(runmodel.Command{Name: "c", Ending: runmodel.Kill, After: 1}, 2)
		checkName(t, server, storeURL, "does not exist")
		checkName(t, server, storeURL, w.trainLabels(runmodel.Command{Name: "c"}, 2))
	})
}

// TestUnreadableOrigins: no name falls back silently to another run's model.
func TestUnreadableOrigins(t *testing.T) {
	testWorld(t, func(t *testing.T, w *world) {
		o := w.relayStore()
		first := w.trainLabels(runmodel.Command{Name: "a"}, 0)
		second := w.trainLabels(runmodel.Command{Name: "b"}, 1)
		a := filepath.Join(w.dir, "a")
		b := filepath.Join(w.dir, "b")

		w.deny(runmodel.Denial{Archived: first})
		checkName(t, o, a, "access denied")
		checkName(t, o, storeURL, second)
		w.deny(runmodel.Denial{Archived: second})
		checkName(t, o, a, first)
		checkName(t, o, b, "access denied")
		checkName(t, o, storeURL, "access denied")
		w.store.Inject(nil)

		w.store.Set(second+"/"+checkpoints.OriginName, []byte("{"))
		checkName(t, o, a, first)
		checkName(t, o, b, second)
		checkName(t, o, storeURL, second+" is newer than "+first)
		checkName(t, o, storeURL+"/"+second, second)
	})
}

// TestDeniedStore: a job waits if the tensors of its newest checkpoint are archived,
// or if its token has expired.
func TestDeniedStore(t *testing.T) {
	for name, isDenied := range map[string]func(mem.Op) bool{
		"archived tensors": func(op mem.Op) bool { return op.Kind == "open" && strings.HasSuffix(op.Name, ".safetensors") },
		"expired token":    func(mem.Op) bool { return true },
	} {
		testWorld(t, func(t *testing.T, w *world) {
			w.trainLabels(runmodel.Command{Name: "a", StopAt: 4}, 0)
			w.store.Inject(func(op mem.Op) (f mem.Fault) {
				if isDenied(op) {
					f.Err = checkpoints.ErrDenied
				}
				return f
			})
			o, spec, request := w.describe(runmodel.Command{}, runmodel.Inputs{})
			_, err := o.PinData(t.Context(), &spec)
			must(t, err)
			if start, err := (open.Starter{Opener: o}).ChooseStart(t.Context(), spec, request, io.Discard); !errors.Is(err, job.ErrStartUnknown) {
				t.Errorf("%s: %+v, %v; want the job to wait", name, start, err)
			}
		})
	}
}

func TestStepWithoutItsHash(t *testing.T) {
	testWorld(t, func(t *testing.T, w *world) {
		want := w.trainLabels(runmodel.Command{Name: "a"}, 0)
		w.trainLabels(runmodel.Command{Name: "b"}, 1)
		run, err := w.relayStore().FindRun(t.Context(), filepath.Join(w.dir, "a"), nil)
		must(t, err)
		if got, err := run.FindStep(runmodel.Steps); got != want {
			t.Errorf("%q, %v; want %s", got, err, want)
		}
		if got, err := run.FindStep(1); err == nil {
			t.Errorf("step 1 stands for %s", got)
		}
	})
}

// TestDirectoryOfAnEmptiedStore: the numbers of runs begin again, and a directory must not take the
// new first run for its own.
func TestDirectoryOfAnEmptiedStore(t *testing.T) {
	testWorld(t, func(t *testing.T, w *world) {
		want := w.trainLabels(runmodel.Command{Name: "a"}, 0)
		w.store.Store = mem.New()
		w.trainLabels(runmodel.Command{Name: "b"}, 1)
		checkName(t, w.relayStore(), filepath.Join(w.dir, "a"), "belong to other runs")
		if got := w.trainLabels(runmodel.Command{Name: "a"}, 0); got != want {
			t.Errorf("the repeated command ends with %s, want %s", got, want)
		}
	})
}

// TestDamagedRunNamesTheEarlierOne: the error tells how to get the model that it has not taken.
func TestDamagedRunNamesTheEarlierOne(t *testing.T) {
	testWorld(t, func(t *testing.T, w *world) {
		first := w.trainLabels(runmodel.Command{Name: "a"}, 0)
		before := w.ListStored()
		w.trainLabels(runmodel.Command{Name: "b"}, 1)
		for _, dir := range w.ListStored() {
			if !slices.Contains(before, dir) {
				w.Damage(dir, "model-")
			}
		}
		checkName(t, w.relayStore(), storeURL, "run 1 instead, name "+storeURL+"/"+first[:len(first)-1])
	})
}

// TestOriginsThatOnlyWarn: an old run's damage refuses nothing, and neither does a missing origin,
// since old versions wrote none.
func TestOriginsThatOnlyWarn(t *testing.T) {
	testWorld(t, func(t *testing.T, w *world) {
		first := w.trainLabels(runmodel.Command{Name: "a"}, 0)
		second := w.trainLabels(runmodel.Command{Name: "b"}, 1)
		expectWarning := func(warning string) {
			var said strings.Builder
			c, err := w.relayStore().VerifyCheckpoint(t.Context(), storeURL, &said)
			must(t, err)
			if path.Base(c.URL) != second || !strings.Contains(said.String(), warning) {
				t.Errorf("the store stands for %s, with the warnings %q", c.URL, &said)
			}
		}
		w.Damage(first, checkpoints.OriginName)
		expectWarning(first)

		must(t, checkpoints.Delete(t.Context(), w.store, first))
		third := w.trainLabels(runmodel.Command{Name: "c"}, 2)
		must(t, w.store.Delete(t.Context(), third+"/"+checkpoints.OriginName))
		expectWarning(third + " is newer")
	})
}

// TestArchivedCurves: step-best needs the curves of its own run, and of no other.
func TestArchivedCurves(t *testing.T) {
	testWorld(t, func(t *testing.T, w *world) {
		w.trainLabels(runmodel.Command{Name: "a", KeepBest: 1}, 0)
		archived, err := w.store.List(t.Context(), curves.Dir+"/")
		must(t, err)
		w.trainLabels(runmodel.Command{Name: "b", KeepBest: 1}, 1)
		best := w.Resolve("b").Best
		w.store.Inject(func(op mem.Op) (f mem.Fault) {
			if slices.ContainsFunc(archived, func(file checkpoints.Info) bool { return file.Name == op.Name }) {
				f.Err = checkpoints.ErrDenied
			}
			return f
		})
		o := w.relayStore()
		checkName(t, o, storeURL+"/step-best", best)
		checkName(t, o, w.locate("a")+"/step-best", archived[0].Name)
	})
}

func TestExportedFileIsNoRun(t *testing.T) {
	file := filepath.Join(t.TempDir(), "model.safetensors")
	must(t, os.WriteFile(file, nil, 0o600))
	checkName(t, open.Stores{}, file, "checkpoint import")
	checkName(t, open.Stores{}, filepath.Dir(file), "checkpoint import")
}

// TestDamagedOriginAfterAReturn: the third run shares the first one's old checkpoint.
func TestDamagedOriginAfterAReturn(t *testing.T) {
	testWorld(t, func(t *testing.T, w *world) {
		w.trainLabels(runmodel.Command{Name: "a"}, 0)
		w.trainLabels(runmodel.Command{Name: "b"}, 1)
		third := w.trainLabels(runmodel.Command{Name: "c"}, 0)
		w.Damage(third, checkpoints.OriginName)
		checkName(t, w.relayStore(), storeURL, "its run is unknown")
	})
}

// TestResultOfAName: whoever hands a model on gets the checkpoint with which its run has succeeded,
// or an error.
func TestResultOfAName(t *testing.T) {
	testWorld(t, func(t *testing.T, w *world) {
		expect := func(name, want string) {
			t.Helper()
			c, err := w.relayStore().LoadResult(t.Context(), name, io.Discard)
			if err != nil && (checkpoints.IsDir(want) || !strings.Contains(err.Error(), want)) || err == nil && path.Base(c.URL) != want {
				t.Errorf("%s stands for %+v, %v; want %s", name, c, err, want)
			}
		}
		a, b := filepath.Join(w.dir, "a"), filepath.Join(w.dir, "b")
		stopped := w.trainLabels(runmodel.Command{Name: "a", StopAt: 2}, 0)
		expect(a, stopped)
		expect(storeURL, "how.stop_at has ended it at step 2")

		killed := w.trainLabels(runmodel.Command{Name: "a", Ending: runmodel.Kill, After: 1}, 0)
		for _, name := range []string{a, storeURL} {
			expect(name, "has not succeeded")
			expect(name+"/step-last", killed)
		}
		result := w.trainLabels(runmodel.Command{Name: "a"}, 0)
		later := w.trainLabels(runmodel.Command{Name: "b", FromScratch: true, Ending: runmodel.Kill, After: 2}, 1)
		expect(a, result)
		expect(b, "has not succeeded")
		expect(storeURL, result)
		expect(storeURL+"/step-last", later)

		w.Damage(result, "model-")
		expect(a, result+" is damaged")
		expect(storeURL, result+" is damaged")
	})
}
