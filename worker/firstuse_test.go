package worker

import (
	"context"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/internal/testkit/faketime"
	"github.com/ringleader-dev/ringleader/worker/device"
)

// slowLoader makes some first uses of equal length, one after the other.
type slowLoader struct {
	began time.Time
	each  time.Duration
	uses  uint64
}

func (l slowLoader) PendingFirstUse() (device.FirstUse, bool) {
	number := uint64(time.Since(l.began)/l.each) + 1
	return device.FirstUse{Number: number, Name: "add"}, number <= l.uses
}

func TestFirstUseHasItsOwnDeadline(t *testing.T) {
	const second, minute = time.Second, time.Minute
	for name, c := range map[string]struct {
		hang, each, generation time.Duration
		uses                   uint64
		beatsFor               time.Duration
		givesUp                bool
	}{
		"none":                 {2 * second, second, minute, 0, 0, false},
		"three slow ones":      {2 * second, 59 * second, 9 * minute, 3, 177 * second, false},
		"endless":              {2 * second, time.Hour, 9 * minute, 1, minute, true},
		"a longer deadline":    {5 * minute, time.Hour, 9 * minute, 1, 5 * minute, true},
		"after the generation": {2 * second, time.Hour, second, 1, minute, true},
	} {
		faketime.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), c.generation)
			defer cancel()
			var stuck error
			w := firstUseWatch{
				loader: slowLoader{time.Now(), c.each, c.uses}, heartbeat: new(heartbeat), hang: c.hang,
				note: func(string) {}, giveUp: func(err error) { stuck = err },
			}
			w.followDevice(ctx)
			beaten := (time.Duration(w.heartbeat.Load()) * 50 * time.Millisecond).Round(second)
			if beaten != c.beatsFor || (stuck != nil) != c.givesUp {
				t.Errorf("%s: a heartbeat for %v, and error %v; expected %+v", name, beaten, stuck, c)
			}
		})
	}
}
