package runlog

import (
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/checkpoints/mem"
	"github.com/ringleader-dev/ringleader/internal/testkit/faketime"
)

// TestFollow: each line is shown once, also if its worker stores it after a newer line of another
// worker, or just after the end of the job.
func TestFollow(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		store := mem.New()
		slow, quick := open(store, "slow"), open(store, "quick")
		defer quick.Close()
		slog.New(slog.NewJSONHandler(slow, nil)).Info("older")
		time.Sleep(time.Millisecond)
		slog.New(slog.NewJSONHandler(quick, nil)).Info("newer")
		quick.Flush(t.Context())
		end := time.Now().Add(2 * followGap)
		time.AfterFunc(2*followGap+followGap/2, slow.Close)
		var r Reader
		var shown []string
		err := Follow(t.Context(), func() ([]Line, error) { return r.ReadNew(t.Context(), store) },
			func() (bool, error) { return !time.Now().Before(end), nil },
			func(lines []Line) error {
				for _, l := range lines {
					shown = append(shown, l.Message)
				}
				return nil
			})
		if err != nil || !slices.Equal(shown, []string{"newer", "older"}) {
			t.Errorf("lines %q, %v", shown, err)
		}
	})
}
