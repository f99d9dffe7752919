package server

import (
	"math"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// recentAnswers is the number of answers from which the quantiles are computed.
const recentAnswers = 4096

var answerBuckets = []float64{.001, .002, .005, .01, .02, .05, .1, .2, .5, 1, 2, 5}

// metrics counts requests and answers.
type metrics struct {
	registry               *prometheus.Registry
	requests               *prometheus.CounterVec // by HTTP status
	answers                prometheus.Histogram
	armAnswers             *prometheus.HistogramVec
	recent                 recentQuantiles
	reloads, failedReloads prometheus.Counter
	failedBlocked          prometheus.Counter
	forgottenItems         prometheus.Counter
	forgottenUsers         prometheus.Counter
	acceptedActions        prometheus.Counter
	failedActions          *prometheus.CounterVec // by operation
}

func newMetrics(s *server) *metrics {
	m := &metrics{registry: prometheus.NewRegistry()}
	add := promauto.With(m.registry)
	m.requests = add.NewCounterVec(prometheus.CounterOpts{
		Name: "ringleader_requests_total", Help: "Requests for recommendations and posts of actions, by HTTP status."}, []string{"code"})
	m.answers = add.NewHistogram(prometheus.HistogramOpts{
		Name: "ringleader_answer_seconds", Help: "Time from a request to its answer.",
		Buckets: answerBuckets})
	m.reloads = add.NewCounter(prometheus.CounterOpts{
		Name: "ringleader_model_reloads_total", Help: "Newer models that the server has loaded."})
	m.failedReloads = add.NewCounter(prometheus.CounterOpts{
		Name: "ringleader_model_reload_failures_total", Help: "Failures to load a newer model."})
	m.failedBlocked = add.NewCounter(prometheus.CounterOpts{
		Name: "ringleader_blocked_items_failures_total", Help: "Failures to read the file of blocked items or users."})
	m.forgottenItems = add.NewCounter(prometheus.CounterOpts{
		Name: "ringleader_forgotten_retirements_total", Help: "Retirements that a new data set lacked, without a restoration."})
	m.forgottenUsers = add.NewCounter(prometheus.CounterOpts{
		Name: "ringleader_forgotten_erasures_total", Help: "Erasures that a new data set lacked."})
	m.acceptedActions = add.NewCounter(prometheus.CounterOpts{
		Name: "ringleader_actions_total", Help: "Reported actions that the server has accepted."})
	m.failedActions = add.NewCounterVec(prometheus.CounterOpts{
		Name: "ringleader_actions_failures_total", Help: "Failures of the store of recent actions, by operation."}, []string{"operation"})
	m.registry.MustRegister(&m.recent)
	gauge := func(name, help string, value func() int) {
		add.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 { return float64(value()) })
	}
	gauge("ringleader_blocked_items", "Items of the catalogue that the file of blocked items hides.", func() int {
		c := s.readCatalogue()
		defer c.readers.Done()
		_, count := c.findBlocked()
		return count
	})
	if memory := s.actions.memory; memory != nil {
		gauge("ringleader_actions_bytes", "Memory that recent actions take.", func() int {
			bytes, _ := memory.Usage()
			return bytes
		})
		evictions := prometheus.CounterOpts{Name: "ringleader_actions_evictions_total", Help: "Users whose recent actions were dropped for lack of memory."}
		add.NewCounterFunc(evictions, func() float64 {
			_, evicted := memory.Usage()
			return float64(evicted)
		})
	}
	gauge("ringleader_queue_length", "Requests that wait for a worker.", func() int { return len(s.queue) })
	gauge("ringleader_queue_capacity", "Largest number of waiting requests.", func() int { return cap(s.queue) })
	add.NewGaugeFunc(prometheus.GaugeOpts{Name: "ringleader_data_as_of_seconds", Help: "Unix time up to which the server knows actions."},
		func() float64 { return float64(s.pool.Load().asOfMS) / 1000 })
	if s.Model != nil {
		gauge("ringleader_model_step", "Training step of the model.", func() int { return int(s.pool.Load().models.finder.Step) })
	}
	m.registry.MustRegister(rankerSteps{s})
	m.armAnswers = add.NewHistogramVec(prometheus.HistogramOpts{
		Name: "ringleader_arm_answer_seconds", Help: "Time from a request to its answer, by the arm of the experiment.",
		Buckets: answerBuckets}, []string{"experiment", "arm"})
	m.addArms(s.pool.Load())
	if log := s.Served; log != nil {
		add.NewCounterFunc(prometheus.CounterOpts{Name: "ringleader_served_rows_total", Help: "Rows that the server has written to the served log."},
			func() float64 { return float64(log.CountRows().Written) })
		add.NewCounterFunc(prometheus.CounterOpts{Name: "ringleader_served_dropped_rows_total", Help: "Rows of the served log that were dropped for lack of memory."},
			func() float64 { return float64(log.CountRows().Dropped) })
		gauge("ringleader_served_waiting_rows", "Rows of the served log that are only in memory.", func() int { return int(log.CountRows().Waiting) })
	}
	return m
}

// addArms makes the arms of a pool appear before their first answer.
func (m *metrics) addArms(p *pool) {
	if d := p.experiment; d != nil {
		for _, arm := range d.Arms {
			m.armAnswers.WithLabelValues(d.Name, arm.Name)
		}
	}
}

// rankerSteps is a prometheus.Collector for the rankers of the present arms.
type rankerSteps struct{ server *server }

// Describe implements prometheus.Collector. It describes nothing, because the labels may change.
func (rankerSteps) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (r rankerSteps) Collect(out chan<- prometheus.Metric) {
	p := r.server.pool.Load()
	for arm, ranker := range p.models.rankers {
		step := prometheus.GaugeOpts{Name: "ringleader_ranker_step", Help: "Training step of the ranker."}
		if p.experiment != nil {
			step.ConstLabels = prometheus.Labels{"arm": p.nameArm(arm)}
		}
		if ranker != nil {
			out <- prometheus.NewGaugeFunc(step, func() float64 { return float64(ranker.Step) })
		}
	}
}

// countAnswer counts an answer with status 200 and its duration.
func (m *metrics) countAnswer(d time.Duration, answer *Response) {
	m.countStatus(http.StatusOK)
	m.answers.Observe(d.Seconds())
	m.recent.add(d.Seconds())
	if answer.Arm != "" {
		m.armAnswers.WithLabelValues(answer.Experiment, answer.Arm).Observe(d.Seconds())
	}
}

func (m *metrics) countStatus(status int) {
	m.requests.WithLabelValues(strconv.Itoa(status)).Inc()
}

// recentQuantiles has the quantiles of the newest answers. It is a prometheus.Collector.
type recentQuantiles struct {
	mu      sync.Mutex
	seconds []float64 // of the newest answers, as a ring
	answers uint64    // since the start
	sum     float64   // seconds of all answers
}

var recentDesc = prometheus.NewDesc("ringleader_recent_answer_seconds",
	"Quantiles of the newest "+strconv.Itoa(recentAnswers)+" answers.", nil, nil)

func (r *recentQuantiles) add(seconds float64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.seconds) < recentAnswers {
		r.seconds = append(r.seconds, seconds)
	} else {
		r.seconds[r.answers%recentAnswers] = seconds
	}
	r.answers++
	r.sum += seconds
}

// Describe implements prometheus.Collector.
func (r *recentQuantiles) Describe(out chan<- *prometheus.Desc) { out <- recentDesc }

// Collect implements prometheus.Collector.
func (r *recentQuantiles) Collect(out chan<- prometheus.Metric) {
	r.mu.Lock()
	seconds, answers, sum := slices.Clone(r.seconds), r.answers, r.sum
	r.mu.Unlock()
	slices.Sort(seconds)
	out <- prometheus.MustNewConstSummary(recentDesc, answers, sum,
		map[float64]float64{.5: quantile(seconds, .5), .99: quantile(seconds, .99)})
}

// quantile returns the smallest element that is not less than the fraction q of a sorted list, and
// NaN for an empty list, as Prometheus does.
func quantile(sorted []float64, q float64) float64 {
	if len(sorted) == 0 {
		return math.NaN()
	}
	return sorted[max(0, int(math.Ceil(q*float64(len(sorted))))-1)]
}
