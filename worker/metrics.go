package worker

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/allreduce/grpclink"
)

// Metrics says for what a worker uses its time. It implements prometheus.Collector.
type Metrics struct {
	bytes       *prometheus.CounterVec // of payloads, by path and direction
	corrupt     prometheus.Counter
	checkpoints *prometheus.HistogramVec

	storeFailures prometheus.Counter

	mu    sync.Mutex
	spent map[string]time.Duration // by phase
	since time.Time                // when the newest step ended; zero during a step
}

var workerSeconds = prometheus.NewDesc("ringleader_worker_seconds_total",
	"Time of the worker by phase: compute, ring, update, wait.", []string{"phase"}, nil)

// Phases of a worker's time, and of a checkpoint.
const (
	phaseCompute = "compute" // gradients; sums over the ring that take place meanwhile count here
	phaseRing    = "ring"    // sums that the worker waits for, and checks
	phaseUpdate  = "update"
	phaseWait    = "wait" // everything between two steps

	phaseSnapshot = "snapshot" // copies the state; training waits
	phaseFiles    = "files"    // writes this worker's files
	phaseCommit   = "commit"   // from the copy until the leader has committed the checkpoint
)

// NewMetrics returns the metrics of one worker.
func NewMetrics() *Metrics {
	return &Metrics{
		since: time.Now(),
		spent: map[string]time.Duration{phaseCompute: 0, phaseRing: 0, phaseUpdate: 0, phaseWait: 0},
		bytes: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "ringleader_ring_bytes_total",
			Help: "Gradients that the worker has exchanged with its neighbours, by path (tcp, stream, unix, memory) and direction (in, out)."}, []string{"path", "direction"}),
		corrupt: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "ringleader_ring_corrupt_frames_total", Help: "Received frames whose checksum was wrong.",
		}),
		checkpoints: prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: "ringleader_checkpoint_seconds",
			Help: "Time of a checkpoint by phase: snapshot, files, commit.", Buckets: []float64{.01, .03, .1, .3, 1, 3, 10, 30, 100, 300}}, []string{"phase"}),
		storeFailures: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "ringleader_store_failures_total", Help: "Checkpoints that a store did not take, counting each attempt.",
		}),
	}
}

func (m *Metrics) parts() []prometheus.Collector {
	return []prometheus.Collector{m.bytes, m.corrupt, m.checkpoints, m.storeFailures}
}

// Describe implements prometheus.Collector.
func (m *Metrics) Describe(out chan<- *prometheus.Desc) {
	out <- workerSeconds
	for _, p := range m.parts() {
		p.Describe(out)
	}
}

// Collect implements prometheus.Collector.
func (m *Metrics) Collect(out chan<- prometheus.Metric) {
	for phase, d := range m.timeSpent() {
		out <- prometheus.MustNewConstMetric(workerSeconds, prometheus.CounterValue, d.Seconds(), phase)
	}
	for _, p := range m.parts() {
		p.Collect(out)
	}
}

// timeSpent returns the time until now, by phase. A step counts when it is complete.
func (m *Metrics) timeSpent() map[string]time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	spent := maps.Clone(m.spent)
	if !m.since.IsZero() {
		spent[phaseWait] += time.Since(m.since)
	}
	return spent
}

// beginStep ends the wait between two steps. end begins the next one.
func (m *Metrics) beginStep() (end func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.spent[phaseWait] += time.Since(m.since)
	m.since = time.Time{}
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.since = time.Now()
	}
}

// addStep adds the phases of a completed step.
func (m *Metrics) addStep(whole, compute, update time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.spent[phaseCompute] += compute
	m.spent[phaseUpdate] += update
	m.spent[phaseRing] += max(0, whole-compute-update)
}

// observeCheckpoint records how long a phase of a checkpoint has taken.
func (m *Metrics) observeCheckpoint(phase string, took time.Duration) {
	m.checkpoints.WithLabelValues(phase).Observe(took.Seconds())
}

// savedMetrics implements saver.Observer.
type savedMetrics struct{ *Metrics }

func (m savedMetrics) Stored(took time.Duration)    { m.observeCheckpoint(phaseFiles, took) }
func (m savedMetrics) Committed(took time.Duration) { m.observeCheckpoint(phaseCommit, took) }
func (m savedMetrics) StoreFailed()                 { m.storeFailures.Inc() }

// countEnd counts the fault that ended a generation.
func (m *Metrics) countEnd(err error) {
	if errors.Is(err, allreduce.ErrCorrupted) {
		m.corrupt.Inc()
	}
}

// countLink returns the link, with its payloads counted.
func (m *Metrics) countLink(l allreduce.Link) *countedLink {
	return &countedLink{Link: l, bytes: m.bytes, out: m.bytes.WithLabelValues(grpclink.Path(l), "out")}
}

type countedLink struct {
	allreduce.Link
	bytes    *prometheus.CounterVec
	out, in  prometheus.Counter // in is nil until the first frame, which decides the path
	sent     int64              // bytes of payloads
	to       string             // the worker that receives them
	address  string             // of that worker
	reported linkReport
}

// Send implements allreduce.Link.
func (l *countedLink) Send(ctx context.Context, f *allreduce.Frame) error {
	if err := l.Link.Send(ctx, f); err != nil {
		return err // Omitted may still be that of the frame before
	}
	bytes := f.Payload.Len() - f.Omitted
	l.out.Add(float64(bytes))
	l.sent += int64(bytes)
	return nil
}

// Recv implements allreduce.Link.
func (l *countedLink) Recv(ctx context.Context) (*allreduce.Frame, error) {
	return l.RecvInto(ctx, nil)
}

// ProvesFrames implements allreduce.DirectLink.
func (l *countedLink) ProvesFrames() bool { return allreduce.ProvesFrames(l.Link) }

// RecvInto implements allreduce.DirectLink.
func (l *countedLink) RecvInto(ctx context.Context, dst []byte) (*allreduce.Frame, error) {
	f, err := allreduce.RecvInto(ctx, l.Link, dst)
	if err == nil {
		if l.in == nil {
			l.in = l.bytes.WithLabelValues(grpclink.Path(l.Link), "in")
		}
		l.in.Add(float64(f.Payload.Len() - f.Omitted))
	}
	return f, err
}
