package local

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/internal/testkit/faketime"
)

func TestStartWaitsForFirstUses(t *testing.T) {
	for _, c := range []struct {
		each, hang time.Duration
		starts     bool
	}{{59 * time.Second, 0, true}, {61 * time.Second, 0, false}, {61 * time.Second, 2 * time.Minute, true}} {
		faketime.Test(t, func(t *testing.T) {
			cluster := &Cluster{config: Config{Hang: c.hang}}
			began := time.Now()
			err := cluster.pollWhileLoading(t.Context(), "attached", func(context.Context) (bool, error) {
				finished := time.Since(began).Truncate(c.each)
				cluster.loading.Store(&Message{Event: Event{FirstUse: "add"}, From: &Process{}, At: began.Add(finished)})
				return finished == 5*c.each, nil
			})
			if (err == nil) != c.starts || err != nil && !strings.Contains(err.Error(), "first use of add") {
				t.Errorf("%+v: %v", c, err)
			}
		})
	}
}
