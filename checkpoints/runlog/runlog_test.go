package runlog

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/mem"
	"github.com/ringleader-dev/ringleader/internal/testkit/faketime"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func open(store *mem.Store, id ringleader.WorkerID) *Log {
	return New(Target{Open: func(context.Context) (checkpoints.Store, error) { return store, nil }, Limit: time.Second, Worker: id, Log: slog.New(slog.DiscardHandler)})
}

func read(t *testing.T, store checkpoints.Store, only ringleader.WorkerID, after time.Time) []Line {
	t.Helper()
	lines, err := Read(t.Context(), store, only, after)
	if err != nil {
		t.Fatal(err)
	}
	return lines
}

// TestLog: a log outlives its process and a store that is away, and keeps its newest lines.
func TestLog(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		store := mem.New()
		store.Refuse("open", checkpoints.ErrUnavailable)
		first, second := open(store, "a/b"), open(store, "c")
		one, two := slog.New(slog.NewJSONHandler(first, nil)), slog.New(slog.NewJSONHandler(second, nil))
		one.Info("one", "job", "job-a", "x", "\x1b[2J")
		time.Sleep(30 * time.Second)
		store.Inject(nil)
		two.Warn("two")
		time.Sleep(time.Second)
		three := time.Now()
		one.Info("three")
		first.Close()
		second.Close()
		again := open(store, "a/b")
		time.Sleep(time.Second)
		slog.New(slog.NewJSONHandler(again, nil)).Info("four")
		again.Close()

		var got []string
		for _, l := range read(t, store, "", time.Time{}) {
			got = append(got, string(l.Worker)+" "+l.Message)
		}
		if s := strings.Join(got, ", "); s != "a/b one, c two, a/b three, a/b four" {
			t.Errorf("lines: %s", s)
		}
		if l := read(t, store, "a/b", three); len(l) != 1 || l[0].Message != "four" {
			t.Errorf("lines after the third: %v", l)
		}
		if text := read(t, store, "", time.Time{})[0].String(); !strings.HasSuffix(text, ` a/b INFO  one x=\x1b[2J job=job-a`) {
			t.Errorf("text %q", text)
		}
	})
}

func TestKeepNewest(t *testing.T) {
	var lines []byte
	for i := range 200_000 {
		lines = keepNewest(fmt.Appendf(lines, "line %d\n", i))
	}
	if text := string(lines); len(text) > maxBytes || len(text) < maxBytes/2 || !strings.HasPrefix(text, "line ") || !strings.HasSuffix(text, "line 199999\n") {
		t.Errorf("%d bytes from %.20q", len(text), text)
	}
}

// TestDeniedLogStays: a worker neither replaces a log that it cannot read, nor loses its own lines.
func TestDeniedLogStays(t *testing.T) {
	store := mem.New()
	write := func(message string) {
		l := open(store, "a,b")
		slog.New(slog.NewJSONHandler(l, nil)).Info(message)
		l.Close()
	}
	write("old")
	archived := objectName("a,b", 1)
	store.Inject(func(op mem.Op) (f mem.Fault) {
		if op.Kind == "open" && op.Name == archived {
			f.Err = checkpoints.ErrDenied
		}
		return f
	})
	write("new")
	if lines := read(t, store, "a,b", time.Time{}); len(lines) != 2 || !strings.Contains(lines[0].Message, archived) || lines[1].Message != "new" {
		t.Errorf("while the first file is archived: %v", lines)
	}
	store.Inject(nil)
	if lines := read(t, store, "a,b", time.Time{}); len(lines) != 2 || lines[0].Message != "old" || lines[1].Message != "new" {
		t.Errorf("after its restoration: %v", lines)
	}
}
