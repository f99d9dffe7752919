package worker

import (
	"context"
	"time"

	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// A worker measures its load at most each loadPause, and for at most 1/loadShare of the time.
const (
	loadPause = 5 * time.Second
	loadShare = 500
)

// reportLoad gives the heartbeats the worker's newest load, until ctx ends.
func (a *agent) reportLoad(ctx context.Context) {
	var lastCPU time.Duration
	var last time.Time
	for {
		now := time.Now()
		cpu, memory := a.cfg.MeasureUsage()
		load := &rpcpb.Load{MemoryBytes: memory}
		if !last.IsZero() {
			load.Cpus = max(0, float64(cpu-lastCPU)/float64(now.Sub(last)))
		}
		a.attachment.SetLoad(load)
		last, lastCPU = now, cpu
		select {
		case <-ctx.Done():
			return
		case <-time.After(max(loadPause, loadShare*time.Since(now))):
		}
	}
}
