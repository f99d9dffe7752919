package worker

import (
	"maps"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/ringleader-dev/ringleader/internal/testkit/faketime"
)

func TestMetrics(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		m := NewMetrics()
		time.Sleep(5 * time.Second)
		end := m.beginStep()
		time.Sleep(3 * time.Second)
		m.addStep(3*time.Second, 2*time.Second, time.Second/2)
		end()
		time.Sleep(time.Second)
		m.observeCheckpoint(phaseFiles, time.Second)
		m.bytes.WithLabelValues("tcp", "in").Add(8)
		r := prometheus.NewRegistry()
		r.MustRegister(m)
		if problems, err := testutil.GatherAndLint(r); err != nil || len(problems) > 0 {
			t.Errorf("the linter of Prometheus finds %v, %v", problems, err)
		}
		want := map[string]time.Duration{phaseCompute: 2 * time.Second, phaseUpdate: time.Second / 2, phaseRing: time.Second / 2, phaseWait: 6 * time.Second}
		if got := m.timeSpent(); !maps.Equal(got, want) {
			t.Errorf("times %v, want %v", got, want)
		}
	})
}
