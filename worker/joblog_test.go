package worker

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/mem"
	"github.com/ringleader-dev/ringleader/checkpoints/runlog"
	"github.com/ringleader-dev/ringleader/job"
)

// TestLogOfAnotherJob: a worker may open a program while it still holds another job.
func TestLogOfAnotherJob(t *testing.T) {
	store := mem.New()
	cfg := &Config{
		ID: "w", Log: slog.New(slog.DiscardHandler),
		OpenStore: func(context.Context, string) (checkpoints.Store, error) { return store, nil },
	}
	l := openJobLog(cfg, &jobStores{open: cfg.OpenStore})
	l.begin("held", 1, 1, job.How{Deadlines: job.Deadlines{Store: job.Duration(time.Minute)}}, false)
	for _, id := range []string{"held", "next"} {
		cfg.Log.With("job", id).Info("printed by " + id)
	}
	l.close()
	lines, err := runlog.Read(t.Context(), store, "", time.Time{})
	if err != nil || len(lines) != 1 || lines[0].Message != "printed by held" {
		t.Errorf("the job's log has %v, %v; want only its own line", lines, err)
	}
}

// TestLogsOfSeveralRuns: three jobs write to one log. The leader of the first one knows no runs.
func TestLogsOfSeveralRuns(t *testing.T) {
	store := mem.New()
	open := func(context.Context, string) (checkpoints.Store, error) { return store, nil }
	how := job.How{Deadlines: job.Deadlines{Store: job.Duration(time.Minute)}}
	for run, id := range []string{"a", "b", "c"} {
		cfg := &Config{ID: "w", Log: slog.New(slog.DiscardHandler)}
		l := openJobLog(cfg, &jobStores{open: open})
		done := l.prepare(id, how, false)
		cfg.Log.Info("open-" + id)
		done()
		l.begin(id, 1, run, how, false)
		cfg.Log.Info("train-" + id)
		l.close()
	}
	for run, want := range []string{
		"open-a train-a open-b train-b open-c train-c",
		"open-a train-a open-b train-b",
		"open-a train-a open-c train-c",
	} {
		lines, err := (&runlog.Reader{Run: run}).ReadNew(t.Context(), store)
		var got []string
		for _, l := range lines {
			got = append(got, l.Message)
		}
		if err != nil || strings.Join(got, " ") != want {
			t.Errorf("run %d has the lines %v, %v; want %s", run, got, err, want)
		}
	}
}
