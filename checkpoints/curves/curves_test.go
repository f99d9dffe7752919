package curves

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/ringleader-dev/ringleader"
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

// member is a worker's part in generations.
type member struct {
	Recorder
	store *mem.Store
	run   int
}

// train records the steps after one up to another. The loss of a step is 1/step.
func (m *member) train(number ringleader.Generation, rank0 bool, after, last ringleader.Step) {
	m.Begin("job-a", after)
	if rank0 {
		defer m.Store(Target{Open: func(context.Context) (checkpoints.Store, error) { return m.store, nil },
			Limit: time.Second, Generation: number, Step: after, Run: m.run, Log: slog.New(slog.DiscardHandler)}).End()
	}
	for s := after + 1; s <= last; s++ {
		time.Sleep(10 * time.Millisecond)
		m.AddStep(Entry{Step: s, Time: time.Now(), Values: []Value{{Loss, 1 / float64(s)}}})
	}
}

// checkLosses checks that the curve of the loss has each step up to last.
func checkLosses(t *testing.T, store checkpoints.Store, last ringleader.Step) {
	t.Helper()
	list, err := ReadRun(t.Context(), store, 0)
	noError(t, err)
	i := slices.IndexFunc(list, func(s Series) bool { return s.Name == Loss })
	if i < 0 {
		t.Fatalf("no loss in %d curves", len(list))
	}
	for n, s := range list[i].Steps {
		if s != ringleader.Step(n+1) || math.Abs(list[i].Values[n]*float64(s)-1) > 1e-6 {
			t.Fatalf("point %d is step %d with loss %v", n, s, list[i].Values[n])
		}
	}
	if n := len(list[i].Steps); n != int(last) {
		t.Fatalf("%d steps, want %d", n, last)
	}
}

// TestGenerations: the curves have each step once, although rank 0 is killed, the state falls back
// to a checkpoint, and a new cluster trains the job again.
func TestGenerations(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		store := mem.New()
		first, second := &member{store: store}, &member{store: store}
		first.train(1, true, 0, 1500)
		second.train(1, false, 0, 2700)
		first.Wait()
		checkLosses(t, store, 1500)

		// The first member was killed at step 2700 and had stored 1500 steps. The second one
		// remembers the others.
		second.train(2, true, 2700, 2710)
		second.Wait()
		checkLosses(t, store, 2710)

		second.train(3, true, 2000, 2003) // from a checkpoint
		second.Wait()
		checkLosses(t, store, 2710)

		again := &member{store: store}
		again.train(1, true, 0, 5)
		again.Wait()
		checkLosses(t, store, 5)
	})
}

// TestReplayKeepsLaterSteps: a run that goes back keeps the curves of its later steps.
func TestReplayKeepsLaterSteps(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		m := &member{store: mem.New()}
		m.train(1, true, 0, 70)
		m.AddEvaluation(Entry{Step: 60, Time: time.Now(), Values: []Value{{Recall, .5}}})
		m.Wait()
		m.train(2, true, 20, 35)
		m.AddEvaluation(Entry{Step: 35, Time: time.Now(), Values: []Value{{Recall, .25}}})
		m.Wait()
		checkLosses(t, m.store, 70)
		list, err := ReadRun(t.Context(), m.store, 0)
		noError(t, err)
		if s := list[1]; !slices.Equal(s.Steps, []ringleader.Step{35, 60}) || !slices.Equal(s.Values, []float64{.25, .5}) {
			t.Errorf("evaluations: %+v", s)
		}
	})
}

// TestEarlyKill: rank 0 is killed before it has stored anything.
func TestEarlyKill(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		m := &member{store: mem.New()}
		m.train(1, false, 0, 120)
		m.train(2, true, 120, 300)
		m.Wait()
		checkLosses(t, m.store, 300)
	})
}

// TestFailingStore: while a store fails or hangs, no step waits. The steps are stored later.
func TestFailingStore(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		m := &member{store: mem.New()}
		m.store.Inject(func(op mem.Op) mem.Fault {
			return mem.Fault{Hang: op.N%2 == 0, Err: checkpoints.ErrUnavailable}
		})
		time.AfterFunc(time.Minute, func() { m.store.Inject(nil) })
		began := time.Now()
		m.train(1, true, 0, 8000)
		if d := time.Since(began); d != 80*time.Second {
			t.Errorf("8000 steps of 10 ms took %v", d)
		}
		m.Wait()
		checkLosses(t, m.store, 8000)
	})
}

// TestEvaluations: the result of an evaluation comes after later steps, and stays in the curves.
func TestEvaluations(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		m := &member{store: mem.New()}
		m.train(1, true, 0, 300)
		m.AddEvaluation(Entry{Step: 100, Time: time.Now(), Values: []Value{{Recall, .25}}})
		m.AddEvaluation(Entry{Step: 200, Time: time.Now(), Values: []Value{{Recall, .5}}})
		m.Wait()
		m.train(2, true, 300, 400)
		m.Wait()
		m.train(3, true, 150, 160) // it will reach the same evaluation at step 200
		m.Wait()
		checkLosses(t, m.store, 400)
		list, err := ReadRun(t.Context(), m.store, 0)
		noError(t, err)
		if s := list[1]; s.Name != Recall || !slices.Equal(s.Steps, []ringleader.Step{100, 200}) || !slices.Equal(s.Values, []float64{.25, .5}) {
			t.Errorf("evaluations: %+v", s)
		}
	})
}

// TestDamage: a damaged file costs its own steps.
func TestDamage(t *testing.T) {
	ctx, store := t.Context(), mem.New()
	for i := range 3 {
		file := encodeFile(writer{}, ringleader.Step(2*i+1), time.Now(), []Entry{
			{Step: ringleader.Step(2*i + 1), Values: []Value{{Loss, 1}}}, {Step: ringleader.Step(2*i + 2), Values: []Value{{Loss, 1}}}})
		if i == 1 {
			file[len(file)-1] ^= 1
		}
		noError(t, store.Put(ctx, fileName(int64(i), 1, 0), bytes.NewReader(file), int64(len(file)), nil, false))
	}
	list, err := ReadRun(ctx, store, 0)
	if !errors.Is(err, checkpoints.ErrCorrupt) || len(list) != 1 || !slices.Equal(list[0].Steps, []ringleader.Step{1, 2, 3, 5, 6}) {
		t.Errorf("%v, %v", list, err)
	}
}

// FuzzDecode: no file makes decodeFile panic.
func FuzzDecode(f *testing.F) {
	f.Add(encodeFile(writer{}, 3, time.Now(), []Entry{{Step: 3, Values: []Value{{Loss, 1}}}}))
	f.Add(appendRecord(nil, []byte{0x2a, 2, 0x0a, 9}))
	f.Fuzz(func(t *testing.T, file []byte) {
		_, _ = decodeFile(file)
		_, _ = decodeFile(appendRecord(nil, file))
	})
}

func TestReduce(t *testing.T) {
	whole, rng := Series{Name: Loss}, rand.New(rand.NewPCG(1, 2))
	for s := range ringleader.Step(10007) {
		whole.addPoint(s+1, float64(s), rng.Float64())
	}
	whole.Values[5000], whole.Values[7001] = 9, -9
	for _, n := range []int{4, 5, 1000, 10006, 10007, 20000} {
		s := whole.Reduce(n)
		if len(s.Steps) > n || len(s.Steps) < min(n, 10007)-2 || !slices.IsSorted(s.Steps) || s.Steps[0] != 1 || s.Steps[len(s.Steps)-1] != 10007 ||
			slices.Max(s.Values) != 9 || slices.Min(s.Values) != -9 {
			t.Errorf("%d points for %d: from %v to %v", len(s.Steps), n, slices.Min(s.Values), slices.Max(s.Values))
		}
	}
}

func BenchmarkRead(b *testing.B) {
	store := mem.New()
	for f := range 100 {
		var entries []Entry
		for s := range 1000 {
			entries = append(entries, Entry{Step: ringleader.Step(1000*f + s + 1), Time: time.Now(), Values: []Value{{Loss, 1}, {LearningRate, 1}, {GradientNorm, 1}, {UsersPerSecond, 1}}})
		}
		file := encodeFile(writer{}, entries[0].Step, time.Now(), entries)
		if err := store.Put(b.Context(), fileName(int64(f), 1, 0), bytes.NewReader(file), int64(len(file)), nil, false); err != nil {
			b.Fatal(err)
		}
	}
	for b.Loop() {
		list, err := ReadRun(b.Context(), store, 0)
		if err != nil || len(list) != 4 || len(list[0].Steps) != 100_000 {
			b.Fatal(fmt.Sprint(len(list)), err)
		}
	}
}

// TestEvaluationsAreStoredAtOnce: a crash of all workers loses none, and many make few files.
func TestEvaluationsAreStoredAtOnce(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		m := &member{store: mem.New()}
		m.Begin("job-a", 0)
		defer m.Wait()
		defer m.Store(Target{Open: func(context.Context) (checkpoints.Store, error) { return m.store, nil },
			Limit: time.Second, Generation: 1, Log: slog.New(slog.DiscardHandler)}).End()
		for step := ringleader.Step(1); step <= 2000; step++ {
			m.AddStep(Entry{Step: step, Time: time.Now(), Values: []Value{{Loss, 1}}})
			m.AddEvaluation(Entry{Step: step, Time: time.Now(), Values: []Value{{Recall, 1}}})
			time.Sleep(time.Millisecond)
			if step <= 3 {
				list, err := ReadRun(t.Context(), m.store, 0)
				noError(t, err)
				if len(list) != 2 || len(list[1].Steps) != int(step) {
					t.Fatalf("after %d evaluations: %+v", step, list)
				}
			}
		}
		if files, err := m.store.List(t.Context(), Dir+"/"); err != nil || len(files) > 400 {
			t.Errorf("%d files and %v, want at most 400", len(files), err)
		}
	})
}

// TestLateEvaluationsOfAnotherJob: a worker has begun a job, and the saver of its previous job then
// hands in an evaluation. Each store gets the entries of its own job.
func TestLateEvaluationsOfAnotherJob(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		m := &member{store: mem.New()}
		m.train(1, false, 0, 5)

		previous := mem.New()
		open := func(context.Context) (checkpoints.Store, error) { return previous, nil }
		to := Target{Open: open, Limit: time.Second, Generation: 1, Step: 3, Log: slog.New(slog.DiscardHandler)}
		late := Entry{Step: 3, Time: time.Now(), Values: []Value{{"recall", 0.5}}}
		m.StoreEvaluations(t.Context(), "job-previous", []Entry{late}, to)
		list, err := ReadRun(t.Context(), previous, 0)
		noError(t, err)
		if len(list) != 1 || list[0].Name != "recall" {
			t.Errorf("the previous job has the curves %v; expected only recall", list)
		}

		m.train(2, true, 5, 6)
		m.Wait()
		checkLosses(t, m.store, 6)
	})
}
