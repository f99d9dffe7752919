package local

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/ringleader-dev/ringleader/worker/device"
)

const eventLoading = "loading"

// LoadingReporter tells the parent of a supervised worker that its GPU is loading code. A worker
// checks dozens of kernels before it attaches, and each may take as long as any first use.
type LoadingReporter struct {
	mu  sync.Mutex
	out io.Writer
}

// ReportLoading returns a reporter that writes events to out.
func ReportLoading(out io.Writer) *LoadingReporter { return &LoadingReporter{out: out} }

// BeginFirstUse implements device.FirstUseWatcher.
func (r *LoadingReporter) BeginFirstUse(name string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.out != nil {
		// Supervise notices a parent that is gone.
		_ = json.NewEncoder(r.out).Encode(Event{Name: eventLoading, FirstUse: name})
	}
}

// Close ends the reports.
func (r *LoadingReporter) Close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.out = nil
}

// pollWhileLoading is Poll with StartLimit, but also gives the workers' latest first use its time.
func (c *Cluster) pollWhileLoading(ctx context.Context, condition string, ok func(context.Context) (bool, error)) error {
	allowed := max(device.FirstUseLimit, c.config.Hang)
	for limit := StartLimit; ; {
		err := Poll(ctx, limit, condition, ok)
		latest := c.loading.Load()
		if latest == nil || ctx.Err() != nil || !errors.Is(err, context.DeadlineExceeded) {
			return err
		}
		if limit = allowed - time.Since(latest.At); limit <= 0 {
			return fmt.Errorf("%s: not within %v after %s began the first use of %s on its GPU; check nvidia-smi, or raise how.deadlines.hang if the GPU is only slow",
				condition, allowed, latest.From.Name, latest.FirstUse)
		}
	}
}
