package served

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/mem"
	"github.com/ringleader-dev/ringleader/dataset/internal/table"
	"github.com/ringleader-dev/ringleader/internal/testkit/faketime"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func startWriter(t *testing.T, store checkpoints.Store) *Writer {
	w, err := NewWriter(t.Context(), store, slog.New(slog.DiscardHandler))
	noError(t, err)
	return w
}

func makePage(request string, timeMS int64) *Page {
	return &Page{Request: request, User: "u", TimeMS: timeMS, Items: []string{"a", "b"}, Scores: []float64{2, 1}}
}

// readLog returns the request of each row of a table, and the sum of lost_rows.
func readLog(t *testing.T, store *mem.Store, dir string) (requests []string, lost int64) {
	t.Helper()
	files, err := ListFiles(t.Context(), store)
	noError(t, err)
	for _, f := range slices.DeleteFunc(files, func(f File) bool { return f.Dir != dir }) {
		file, err := table.Open(f.Name, store.Bytes(f.Name))
		noError(t, err)
		some, err := file.ReadStrings(t.Context(), "request")
		noError(t, err)
		times, err := table.ReadIntegers[int64](t.Context(), file, "time_ms")
		noError(t, err)
		for _, ms := range times {
			if hour := time.UnixMilli(ms).UTC().Format("/2006-01-02/15-"); !strings.Contains(f.Name, hour) {
				t.Errorf("%s has a row of %s", f.Name, hour)
			}
		}
		if requests = append(requests, some...); dir == PagesDir {
			counts, err := table.ReadIntegers[int64](t.Context(), file, "lost_rows")
			noError(t, err)
			for _, n := range counts {
				lost += n
			}
		}
	}
	slices.Sort(requests)
	return requests, lost
}

func TestTwoWritersShareAPlace(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		store := mem.New()
		a, b := startWriter(t, store), startWriter(t, store)
		a.AddPage(makePage("a", hourMS-1))
		a.AddPage(makePage("b", hourMS))
		b.AddPage(makePage("c", hourMS))
		b.AddAction(Action{User: "u", Item: "a", Request: "c", TimeMS: 30 * hourMS})
		time.Sleep(writeEvery)
		synctest.Wait()
		b.AddPage(makePage("d", hourMS))
		if got, _ := readLog(t, store, PagesDir); strings.Join(got, "") != "aabbcc" {
			t.Errorf("after a minute, the log has %q", got)
		}
		noError(t, errors.Join(a.Close(), b.Close()))
		pages, _ := readLog(t, store, PagesDir)
		if actions, _ := readLog(t, store, ActionsDir); strings.Join(pages, "") != "aabbccdd" || !slices.Equal(actions, []string{"c"}) {
			t.Errorf("in the end, the log has %q and %q", pages, actions)
		}
	})
}

// TestFailingStore: no call waits, the memory is bounded, and the log accounts for every row.
func TestFailingStore(t *testing.T) {
	for name, fault := range map[string]mem.Fault{
		"full": {Err: checkpoints.ErrFull}, "hanging": {Hang: true}, "unconfirmed": {Err: checkpoints.ErrUnavailable, Late: true},
	} {
		faketime.Test(t, func(t *testing.T) {
			store := mem.New()
			store.Inject(func(mem.Op) mem.Fault { return fault })
			w := startWriter(t, store)
			const pages, pageBytes = 200, 1 << 20
			large := Feature{Numbers: make([]float64, pageBytes/8)}
			for i := range pages {
				began, p := time.Now(), makePage(fmt.Sprint(i), hourMS)
				p.Features = []NamedFeature{{"unused", large}}
				if w.AddPage(p); time.Since(began) != 0 {
					t.Fatalf("%s: page %d has waited", name, i)
				}
				time.Sleep(time.Second)
			}
			counts := w.CountRows()
			if counts.Waiting > 2*mostBytes/pageBytes || counts.Dropped != 2*pages-counts.Waiting {
				t.Errorf("%s: %+v", name, counts)
			}
			store.Inject(nil)
			time.Sleep(putLimit + 2*writeEvery)
			w.AddPage(makePage("later", hourMS))
			noError(t, w.Close())
			if s := readStatus(t, store); s.CountLost(0, math.MaxInt64) != counts.Dropped || len(s.Losses) != 1 || s.WrittenRows != counts.Waiting+2 {
				t.Errorf("%s: the status is %+v; want %+v", name, s, counts)
			}
			if got, lost := readLog(t, store, PagesDir); int64(len(got)) != counts.Waiting+2 || lost != counts.Dropped {
				t.Errorf("%s: the log has %d rows and %d lost ones; want each of %+v once", name, len(got), lost, counts)
			}
		})
	}
}

func TestStoreThatNeverWorks(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		store := mem.New()
		w := startWriter(t, store)
		store.Refuse("put", checkpoints.ErrDenied)
		w.AddPage(makePage("a", 0))
		if err := w.Close(); !errors.Is(err, checkpoints.ErrDenied) || !strings.Contains(err.Error(), "2 rows of the served log are lost") {
			t.Errorf("at the end: %v", err)
		}
		if _, err := NewWriter(t.Context(), store, slog.New(slog.DiscardHandler)); !errors.Is(err, checkpoints.ErrDenied) {
			t.Errorf("at the start: %v", err)
		}
	})
}

func readStatus(t *testing.T, store checkpoints.Store) Status {
	t.Helper()
	all, err := ReadStatuses(t.Context(), store)
	if err != nil || len(all) != 1 {
		t.Fatalf("%+v, %v; want one status", all, err)
	}
	return all[0]
}

// TestStatusHoldsWindowsOpen: a running writer promises only what it has written, also while it has
// no traffic. Once it has closed or fallen silent, it holds nothing back.
func TestStatusHoldsWindowsOpen(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		store, began := mem.New(), time.Now()
		w := startWriter(t, store)
		expectWritten := func(when string, want time.Time) {
			t.Helper()
			synctest.Wait()
			if got := FindWrittenMS([]Status{readStatus(t, store)}, time.Now()); got != want.UnixMilli() {
				t.Errorf("%s: written up to %v, want %v", when, time.UnixMilli(got).Sub(began), want.Sub(began))
			}
		}
		time.Sleep(writeEvery / 2)
		w.AddAction(Action{User: "u", Item: "a"})
		expectWritten("with a waiting row", began)
		time.Sleep(2 * writeEvery)
		expectWritten("without traffic", began.Add(2*writeEvery))
		store.Refuse("put", checkpoints.ErrFull)
		time.Sleep(2 * writeEvery)
		expectWritten("while the store is full", began.Add(2*writeEvery))
		time.Sleep(silentAfter)
		expectWritten("after a long silence", time.Now())
		store.Inject(nil)
		noError(t, w.Close())
		time.Sleep(time.Second)
		expectWritten("after the end", time.Now())
	})
}

// TestLossAtTheEnd: the status has the rows that a server without any page could not write.
func TestLossAtTheEnd(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		store := mem.New()
		w := startWriter(t, store)
		store.Inject(func(op mem.Op) (f mem.Fault) {
			if strings.HasPrefix(op.Name, ActionsDir) {
				f.Err = checkpoints.ErrFull
			}
			return f
		})
		w.AddAction(Action{User: "u", Item: "a"})
		w.AddAction(Action{User: "u", Item: "b"})
		if err, s := w.Close(), readStatus(t, store); err == nil || !s.IsClosed || s.CountLost(0, math.MaxInt64) != 2 {
			t.Errorf("%v, %+v; want 2 lost rows", err, s)
		}
	})
}

func TestStatusStaysSmall(t *testing.T) {
	var s Status
	for i := range int64(3 * mostLosses) {
		s.addLoss(Loss{FromUS: 10 * i, UntilUS: 10*i + 1, Rows: 1})
	}
	if len(s.Losses) != mostLosses || s.CountLost(0, math.MaxInt64) != 3*mostLosses || s.CountLost(0, 0) == 0 {
		t.Errorf("%+v", s)
	}
}
