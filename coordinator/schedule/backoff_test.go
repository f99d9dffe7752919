package schedule

import (
	"testing"
	"time"
)

// A refusal begins no pause while another worker is about to answer, since that one may accept.
func TestPauseWaitsForPendingAnswers(t *testing.T) {
	now := time.Unix(1000, 0)
	for phase, start := range map[string]backoff{"open": {}, "trial": {pauses: 1, nextTrial: now}} {
		b := start
		b.advancePhase(now, now, 8, evidence{refusals: 1, trying: true, running: 2})
		if b.pauses != start.pauses || b.nextTrial != start.nextTrial {
			t.Errorf("%s: the job pauses although a worker is trying it: %+v", phase, b)
		}
		accepted := b
		accepted.advancePhase(now, now, 8, evidence{accepted: true, running: 2})
		if !accepted.isOpen() {
			t.Errorf("%s: the other worker has accepted, and the job backs off: %+v", phase, accepted)
		}
		b.advancePhase(now, now, 8, evidence{running: 1}) // the other worker has gone
		if b.pauses != start.pauses+1 || !b.nextTrial.After(now) {
			t.Errorf("%s: the refusal begins no pause although no answer is pending: %+v", phase, b)
		}
	}
}
