package progress

import (
	"context"
	"sync"
	"time"

	"github.com/ringleader-dev/ringleader"
)

// quietTime is how long a command shows no stages, so that a short one shows none.
const quietTime = 3 * time.Second

type displayKey struct{}

// FollowStages shows what Report gets with the returned context, until stop, which calls Done. The
// context carries the display because stages lie deep in packages that workers use too.
func (d *Display) FollowStages(ctx context.Context) (_ context.Context, stop func()) {
	running, cancel := context.WithCancel(ctx)
	var drawing sync.WaitGroup
	drawing.Go(func() {
		for wait := quietTime; ; wait = redrawEvery {
			select {
			case <-running.Done():
				return
			case <-time.After(wait):
				d.showStage()
			}
		}
	})
	return context.WithValue(ctx, displayKey{}, d), func() {
		cancel()
		drawing.Wait()
		if d.state.isStage {
			d.showStage()
		}
		_ = d.Done() // no result depends on the display
	}
}

// showStage shows the newest report, also if its stage has been silent since.
func (d *Display) showStage() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.stage.isStage && (d.fresh || d.stage != d.state) {
		if d.fresh && !d.state.isStage { // the last Update must not be lost
			d.drawLine(d.now())
		}
		d.setState(d.stage)
	}
}

// Report says how far a stage is. A stage that counts nothing has the total 0.
func Report(ctx context.Context, stage string, done, total int) {
	if d, ok := ctx.Value(displayKey{}).(*Display); ok {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.stage = State{Unit: stage, Step: ringleader.Step(done), Steps: ringleader.Step(total), isStage: true}
	}
}

// Transfer is a writer that reports how many bytes it has got.
type Transfer struct {
	ctx         context.Context
	stage       string
	done, total int64
}

// NewTransfer begins a stage that moves a number of bytes.
func NewTransfer(ctx context.Context, stage string, total int64) *Transfer {
	return &Transfer{ctx: ctx, stage: stage + ": MB", total: total}
}

// Write implements io.Writer. Less than a megabyte is no stage.
func (t *Transfer) Write(p []byte) (int, error) {
	if t.done = min(t.done+int64(len(p)), t.total); t.total >= 1e6 {
		Report(t.ctx, t.stage, int(t.done/1e6), int(t.total/1e6))
	}
	return len(p), nil
}
