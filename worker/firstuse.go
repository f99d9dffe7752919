package worker

import (
	"context"
	"fmt"
	"time"

	"github.com/ringleader-dev/ringleader/worker/device"
)

// firstUseWatch keeps a worker's heartbeat going while its device loads code, up to a limit.
type firstUseWatch struct {
	loader    device.LazyLoader
	heartbeat *heartbeat
	hang      time.Duration // the job's deadline
	note      func(text string)
	giveUp    func(error)
}

// watchFirstUses starts a watch that ends with the generation.
func (g *generation) watchFirstUses() {
	cfg := &g.agent.cfg
	loader, isLazy := device.As[device.LazyLoader](cfg.Device)
	if !isLazy {
		return
	}
	w := firstUseWatch{loader: loader, heartbeat: &g.agent.heartbeat, hang: time.Duration(g.as.spec.How.Deadlines.Hang), note: g.replica.note}
	// The worker must give up by itself: it may train alone, or all members may be stuck alike.
	w.giveUp = func(err error) {
		if cfg.Stuck != nil {
			cfg.Stuck(&DeviceError{Device: cfg.Device.Name(), Err: err})
		}
	}
	g.background.Go(func() { w.followDevice(g.control.ctx) })
}

// followDevice returns once ctx has ended and no first use is pending. It counts ticks instead of
// reading the clock, so that a process that was stopped does not blame its device.
func (w firstUseWatch) followDevice(ctx context.Context) {
	limit := max(device.FirstUseLimit, w.hang)
	interval := min(max(w.hang/10, time.Millisecond), 50*time.Millisecond)
	allowedTicks := int(limit / interval)
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	var watched device.FirstUse
	ticks := 0
	for ended := ctx.Done(); ; {
		select {
		case <-ended:
			ended = nil
		case <-ticker.C:
		}
		use, isPending := w.loader.PendingFirstUse()
		if !isPending && ended == nil {
			return
		}
		if !isPending {
			continue
		}
		if use != watched {
			watched = use
			ticks = 0
		}
		switch ticks {
		case allowedTicks / 2: // a note at the limit might not leave the process
			w.note(fmt.Sprintf("a GPU's first use of %s has taken %v so far, and its worker gives up after %v; a longer how.deadlines.hang allows more", use.Name, limit/2, limit))
		case allowedTicks:
			w.giveUp(fmt.Errorf("the first use of %s has not ended within %v; check nvidia-smi, or raise how.deadlines.hang if the GPU is only slow", use.Name, limit))
			return
		}
		ticks++
		w.heartbeat.Add(1)
	}
}
