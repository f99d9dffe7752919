package worker

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/mem"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/runlog"
)

// TestLogOfAnotherJob: a worker may open a program while it still holds another job.
func TestLogOfAnotherJob(t *testing.T) {
	store := mem.New()
	cfg := &Config{
		ID: "w", Log: slog.New(slog.DiscardHandler),
		OpenStore: func(context.Context, string) (checkpoints.Store, error) { return store, nil },
	}
	l := openJobLog(cfg, &jobStores{open: cfg.OpenStore})
	l.begin("held", 1, job.How{Deadlines: job.Deadlines{Store: job.Duration(time.Minute)}}, false)
	for _, id := range []string{"held", "next"} {
		cfg.Log.With("job", id).Info("printed by " + id)
	}
	l.close()
	lines, err := runlog.Read(t.Context(), store, "", time.Time{})
	if err != nil || len(lines) != 1 || lines[0].Message != "printed by held" {
		t.Errorf("the job's log has %v, %v; want only its own line", lines, err)
	}
}
