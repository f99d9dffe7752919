package coordinator

import (
	"time"

	"github.com/ringleader-dev/ringleader/coordinator/state"
)

// stopwatch measures how long a job has had workers. The log has the time with each mark of the
// job's progress, and the next leader continues from the newest one.
type stopwatch struct {
	total time.Duration
	last  time.Time // of the newest measurement
}

// measureTraining advances the stopwatches, and returns how long each job with a time limit has had
// workers.
func (l *leadership) measureTraining() map[string]time.Duration {
	now, trained := l.c.cfg.Now(), map[string]time.Duration{}
	for j := range l.c.fsm.View().Jobs() {
		if state.Ended(j) {
			continue
		}
		w := l.trackJob(j.Id).trained
		if w == nil {
			w = &stopwatch{total: time.Duration(j.GetMark().GetTrainedMs()) * time.Millisecond, last: now}
			l.trackJob(j.Id).trained = w
		}
		if state.CountPresent(j) > 0 {
			w.total += now.Sub(w.last)
		}
		w.last = now
		if j.Demand.TimeLimitMs > 0 {
			trained[j.Id] = w.total
		}
	}
	return trained
}

func (l *leadership) trainedMs(job string) int64 {
	if w := l.trackJob(job).trained; w != nil {
		return w.total.Milliseconds()
	}
	return 0
}
