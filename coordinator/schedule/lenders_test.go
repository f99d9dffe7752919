package schedule

import (
	"testing"

	"github.com/ringleader-dev/ringleader/proto/logpb"
)

func TestPoolsWithEqualNamesHaveTheirOwnWorkers(t *testing.T) {
	east := WorkerKind{Device: "cpu", Labels: map[string]string{"pool": "slurm", "pool-id": "east"}}
	for name, c := range map[string]struct {
		labels map[string]string
		want   bool
	}{
		"its own":                           {map[string]string{"pool": "slurm", "pool-id": "east"}, true},
		"of its namesake":                   {map[string]string{"pool": "slurm", "pool-id": "west"}, false},
		"started before the pool had an id": {map[string]string{"pool": "slurm"}, true},
		"of another pool without an id":     {map[string]string{"pool": "spot"}, false},
		"of no pool":                        {nil, false},
	} {
		if got := east.includes(&logpb.Worker{Device: "cpu", Label: c.labels}); got != c.want {
			t.Errorf("a worker %s: included is %t, expected %t", name, got, c.want)
		}
	}
}
