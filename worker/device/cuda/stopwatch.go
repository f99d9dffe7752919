//go:build cuda

package cuda

import (
	"time"

	"gorgonia.org/cu"

	"github.com/ringleader-dev/ringleader/worker/device"
)

// stopwatch times work between two events of a stream. It keeps the events for later work.
type stopwatch struct {
	events  []cu.Event // two for each of reports, and spare ones
	reports []func(time.Duration)
}

var _ device.Stopwatch = (*lane)(nil)

// TimeWork implements device.Stopwatch.
func (l *lane) TimeWork(queue func(), report func(time.Duration)) {
	w, o := &l.watch, l.beginOp("TimeWork")
	at := 2 * len(w.reports)
	o.queueWork(func() error {
		if at == len(w.events) {
			w.events = append(w.events, cu.Event{}, cu.Event{})
			if err := makeEvents(w.events[at:], cu.DefaultEvent); err != nil {
				return err
			}
		}
		return w.events[at].Record(l.useStream())
	})
	queue()
	o.queueWork(func() error {
		w.reports = append(w.reports, report)
		return w.events[at+1].Record(l.useStream())
	})
}

// reportTimes needs a current context, and an idle stream.
func (w *stopwatch) reportTimes() error {
	reports := w.reports
	w.reports = w.reports[:0]
	for i, report := range reports {
		milliseconds, err := w.events[2*i].Elapsed(w.events[2*i+1])
		if err != nil {
			return err
		}
		report(time.Duration(milliseconds * float64(time.Millisecond)))
	}
	return nil
}

func (w *stopwatch) close() error { return destroyEvents(w.events) }
