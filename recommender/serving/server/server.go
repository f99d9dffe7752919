// Package server recommends items over HTTP and gRPC. It embeds a user's actions with the model
// when a request comes in, and ranks all items of the data set for the user. A second model, the
// ranker, may then sort the best items. A ranker alone sorts the candidates of a request.
//
//	POST /v1/recommend   ranks items: Request in, Response out, as JSON
//	POST /v1/actions     remembers what a user did: ActionsRequest in, ActionsResponse out
//	GET  /               a page to try the model in a browser
//	GET  /healthz        200 when the model is loaded
//	GET  /metrics        in the text format of Prometheus
//
// The same port has the gRPC services of grpc.go. Begin with Serve.
//
// # The path of a request
//
// A handler checks a request and puts a task into the queue. If the queue is too long for the
// deadline, the client gets status 429 at once. Each lane of the device has a goroutine that takes
// the waiting tasks, a few at a time, and answers them together. The handler then hands the answer
// to the served log, if there is one.
//
// # New models and data
//
// The queue and the goroutines belong to the server. A pool has the models for one data set, with a
// worker for each lane. For new ones, the server starts a second pool, which the lanes use for all
// further tasks, and closes the first one after its last task. So no request is lost or delayed,
// and each answer comes from one pool.
package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/served"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/recommender/experiment"
	"github.com/ringleader-dev/ringleader/recommender/model"
	"github.com/ringleader-dev/ringleader/recommender/scoring"
	"github.com/ringleader-dev/ringleader/worker/device"
)

// Model is a trained model.
type Model struct {
	Name   string // of its checkpoint, for the log
	Job    job.What
	Params []checkpoints.Tensor // parameters of the state, in the model's order
	State  ringleader.Digest
	Step   ringleader.Step
	Terms  *scoring.Terms // weights of the score's terms; nil: the towers score alone
	// Items has the embeddings of all items, items x dim. nil: the server computes them.
	Items   []float32
	Scoring *scoring.Catalogue // nil: that of Options
	// Learned is the score as of the server's time. A model that has one needs no Terms.
	Learned *scoring.Learned
	// Trained is what a ranker's checkpoint has recorded about its inputs. nil: the ranker has
	// trained on the server's data set.
	Trained *dataset.RankerInputs
	// OpenTowers opens what computes the embeddings of a job with a program, for one goroutine. It
	// is nil for the other jobs.
	OpenTowers func(ctx context.Context) (model.Towers, error)
}

// Options of a server, which the caller has checked. All fields are required, unless the comment
// says otherwise.
type Options struct {
	Data *dataset.Dataset // with all users and texts
	// Stored is the data set of which Data is a copy without ranking requests. nil: Data itself.
	Stored *dataset.Dataset
	Device device.Device
	// Host is a CPU that computes a part of each user's embedding, if Device is a GPU. nil: Device
	// computes everything.
	Host      device.Device
	Placement model.Placement // the part of Host
	// Model is the first model that finds items. nil: the requests name their candidates, which a
	// ranker sorts, or which keep their order.
	Model *Model
	// Rankers has the first ranking model of each arm, which sorts the items that Model finds, or
	// nil for an arm without one. It may be empty without an Experiment.
	Rankers []*Model
	// Experiment assigns users to arms. nil: there is one arm.
	Experiment *experiment.Design
	// Served gets the successful answers and the posted actions. nil: the server logs none.
	Served *served.Writer
	// Policies has the Policy of each arm. nil: the zero value for all.
	Policies []Policy
	// unix milliseconds; the server ignores later actions of the data set
	AsOfMS int64
	// Scoring has what the terms of the score know about items as of AsOfMS. nil is allowed if no
	// model has terms.
	Scoring *scoring.Catalogue
	// Index makes the search approximate. The log has its recall for each model.
	Index bool
	// BlockedItems is a file with the ids of items that no list may have. The server follows its
	// changes. Empty: none.
	BlockedItems string
	// BlockedUsers is such a file with users, whom the server treats as erased. Empty: none.
	BlockedUsers string
	// Clock tells the ranker the time of a request. Empty means DataClock.
	Clock Clock
	// Actions is the URL of a Redis or Valkey that keeps the recent actions, and ActionsPassword
	// replaces its password, if set. Empty: the server keeps them in ActionsMiB of its memory, for
	// which 0 means DefaultActionsMiB.
	Actions, ActionsPassword string
	ActionsMiB               int

	// NextModel returns a model that is newer than the last one, or nil if there is no newer model.
	// The server calls NextModel after each ReloadEvery. nil: the server keeps the first model.
	NextModel func(ctx context.Context) (*Model, error)
	// NextRanker does the same for the ranker of an arm.
	NextRanker func(ctx context.Context, arm int) (*Model, error)
	// NextEdition returns other data with their models, or nil if nothing has changed. The server
	// asks for them before it asks for newer models. nil: the server keeps its data.
	NextEdition func(ctx context.Context) (*Edition, error)
	ReloadEvery time.Duration

	Queue    int           // largest number of waiting requests, up to MaxQueue
	Deadline time.Duration // for the answer to a request
	// Drain is the time after the end of the context in which the server still answers new requests
	// and asks clients to close their connections. 0: none.
	Drain time.Duration
	// Password is the password of HTTP basic authentication. Empty: the server answers requests
	// without a password, but only if they name a loopback address as their host.
	Password string
	Log      *slog.Logger
}

// MaxCount is the largest number of items in an answer, and of candidates in a request.
const MaxCount = 1000

// MaxQueue is the largest value of Options.Queue.
const MaxQueue = 1 << 20

// Limits that have no option.
const (
	maxReading   = 1024            // requests that are read or answered, beside the queue
	drainLimit   = 5 * time.Second // of the shutdown, beyond the deadline of the last requests
	headerLimit  = 5 * time.Second
	readLimit    = 10 * time.Second
	writeLimit   = 30 * time.Second // beyond the deadline of a request
	idleLimit    = 2 * time.Minute
	maxHeader    = 16 << 10
	defaultCount = 10
)

// server is a running server.
type server struct {
	*Options
	stopping  context.Context // ends when the server stops
	mu        sync.Mutex      // makes a switch of catalogue and pool one step
	catalogue *catalogue      // against which requests are checked
	queue     chan *task      // nil for a Lister
	metrics   *metrics
	pool      atomic.Pointer[pool]
	blocked   atomic.Pointer[blockedList]
	lanes     lanes
	failures  failures
	bodyBytes atomic.Int64 // of the requests that are being read or answered
	// waiting has the newer models for which the device had too little memory, by their arm, or by
	// finderSlot.
	waiting map[int]*Model

	blockedUsers atomic.Pointer[blockedList]
	actions      *actionStore
	now          func() time.Time
}

// Serve answers requests until ctx ends, and for the time Drain after that. Then it closes the
// listener, and answers the requests that it has accepted. ready is called when the model is
// loaded.
func Serve(ctx context.Context, l net.Listener, o Options, ready func()) (err error) {
	s, err := newServer(ctx, &o)
	if err != nil {
		return errors.Join(fmt.Errorf("serve: %w", err), l.Close())
	}
	defer func() { err = errors.Join(err, s.close()) }()
	var protocols http.Protocols
	protocols.SetHTTP1(true)
	protocols.SetHTTP2(true)
	protocols.SetUnencryptedHTTP2(true) // for gRPC clients of this machine
	h := &http.Server{
		Handler: s.newHandler(), Protocols: &protocols, ErrorLog: slog.NewLogLogger(o.Log.Handler(), slog.LevelDebug),
		ReadHeaderTimeout: headerLimit, ReadTimeout: readLimit, WriteTimeout: o.Deadline + writeLimit,
		IdleTimeout: idleLimit, MaxHeaderBytes: maxHeader,
	}
	var owned sync.WaitGroup
	defer owned.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	owned.Go(func() { s.watchModels(ctx) })
	owned.Go(func() { s.watchActions(ctx) })
	if o.BlockedItems != "" {
		owned.Go(func() { s.watchBlocked(ctx, "items", o.BlockedItems, s.readBlocked) })
	}
	if o.BlockedUsers != "" {
		owned.Go(func() { s.watchBlocked(ctx, "users", o.BlockedUsers, s.readBlockedUsers) })
	}
	ended := make(chan error, 1)
	owned.Go(func() { ended <- h.Serve(l) })
	ready()
	select {
	case err := <-ended:
		return fmt.Errorf("serve: %w", err)
	case <-ctx.Done():
		time.Sleep(o.Drain)
	}
	limit, stop := context.WithTimeout(context.WithoutCancel(ctx), o.Deadline+drainLimit)
	defer stop()
	if err := h.Shutdown(limit); err != nil {
		return errors.Join(fmt.Errorf("serve: answer the last requests: %w", err), h.Close())
	}
	return nil
}

func newServer(ctx context.Context, o *Options) (_ *server, err error) {
	s := &server{Options: o, stopping: ctx, queue: make(chan *task, o.Queue), now: time.Now, waiting: map[int]*Model{}}
	if s.actions, err = openActions(ctx, o); err != nil {
		return nil, err
	}
	if err := s.loadFirstEdition(ctx); err != nil {
		return nil, errors.Join(err, s.actions.Close())
	}
	s.metrics = newMetrics(s)
	s.startLanes()
	return s, nil
}

// loadFirstEdition starts the pool of the options, and reads the blocked items and users.
func (s *server) loadFirstEdition(ctx context.Context) error {
	p, err := s.startEdition(ctx, &Edition{
		Data: s.Data, Stored: s.Stored, AsOfMS: s.AsOfMS, Scoring: s.Scoring,
		Model: s.Model, Rankers: s.Rankers, Experiment: s.Experiment, Policies: s.Policies,
	})
	if err != nil {
		return err
	}
	s.switchPool(p)
	if s.BlockedItems != "" {
		if err := s.readBlocked(); err != nil {
			return errors.Join(exitcode.With(exitcode.Input, fmt.Errorf("read the blocked items: %w", err)), p.close())
		}
	}
	if s.BlockedUsers != "" {
		if err := s.readBlockedUsers(); err != nil {
			return errors.Join(exitcode.With(exitcode.Input, fmt.Errorf("read the blocked users: %w", err)), p.close())
		}
	}
	return nil
}

func (s *server) close() error {
	s.stopLanes()
	return errors.Join(s.pool.Load().close(), s.actions.Close())
}

// readCatalogue returns the present catalogue. Its data set stays open until readers.Done is
// called.
func (s *server) readCatalogue() *catalogue {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.catalogue.readers.Add(1)
	return s.catalogue
}

// usePool returns the present pool. It stays open, and so does its data set, until inUse.Done is
// called.
func (s *server) usePool() *pool {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.pool.Load()
	p.inUse.Add(1)
	return p
}

// switchPool makes next the present pool, and returns the one before it, which may be nil.
func (s *server) switchPool(next *pool) *pool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.catalogue = next.catalogue
	return s.pool.Swap(next)
}
