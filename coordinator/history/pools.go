package history

import (
	"fmt"
	"strings"
	"time"
)

// The texts of this file say why pools start no workers for a job that waits.

// OtherClass is why a worker of another numerics class cannot train a job.
func OtherClass(ofWorker, ofJob string) string {
	return fmt.Sprintf("its numerics class is %s, and the job needs %s", ofWorker, ofJob)
}

// WithCapacity adds to a reason that the job is larger than all pools together.
func WithCapacity(reason string, capacity int) string {
	return fmt.Sprintf("%s; the pools start no workers for it, because they and the other workers can provide at most %d: "+
		"lower how.workers.min, or raise a pool's maximum", reason, capacity)
}

// WithBackoff adds to a reason the last refusal by a pool's worker, and the next attempt.
func WithBackoff(reason, pool string, last Refusal, now, next time.Time) string {
	if !strings.Contains(reason, last.Why) {
		reason += "; last refused by " + last.describe()
	}
	at := next.UTC().Format(time.TimeOnly)
	if now.Before(next) {
		return fmt.Sprintf("%s; next attempt in %s at %s UTC, or at once after ringleader job retry", reason, pool, at)
	}
	return fmt.Sprintf("%s; next attempt in %s as soon as a new worker is ready (requested at %s UTC)", reason, pool, at)
}
