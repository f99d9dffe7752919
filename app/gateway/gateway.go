// Package gateway serves the cluster over HTTP: an API for programs, and pages for people. It has
// no rights of its own. It calls the coordinators with the token of each caller, so roles, owners
// and the log of calls work as they do for the command line.
//
// `ringleader dashboard`, `ringleader coordinator --http` and `ringleader local` serve the same
// handler. openapi.json describes the API, and the tests hold each answer against it. Begin with
// New and newRoutes.
package gateway

import (
	"context"
	"log/slog"
	"net/http"
	"time"

	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runlog"
	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/internal/uploads"
	"github.com/ringleader-dev/ringleader/job"
)

// Config is the configuration of a gateway.
type Config struct {
	// Coordinators are the addresses (HOST:PORT) that the gateway calls.
	Coordinators []string
	// Person is whose rights a gateway on a person's own machine uses. Callers then prove with Key
	// that they are this person. nil: each caller needs a token.
	Person *identity.Identity
	Key    string
	// TLS says that callers reach the gateway over TLS. Cookies then need TLS too.
	TLS bool
	// Ready returns an error if no leader is known. It is required without Person.
	Ready func(context.Context) error

	// ReadCurves returns the curves that are stored with a job. nil: curves begin where the
	// leader's memory does.
	ReadCurves func(context.Context, api.Job) ([]api.Curve, error)
	// ReadThinnedCurves takes the place of ReadCurves if it is set. It may thin the curves, which
	// are then reduced to the given number of points.
	ReadThinnedCurves func(ctx context.Context, j api.Job, points int) ([]api.Curve, error)
	// ReadLogs returns the lines of a job's workers after a time, or of one worker. nil: the
	// gateway reads them in the job's store.
	ReadLogs func(ctx context.Context, j api.Job, worker string, after time.Time) ([]runlog.Line, error)
	// OpenStore opens the store of the job with an id, for any caller. nil: the coordinators read
	// the store, if the caller's token allows it.
	OpenStore func(ctx context.Context, id string) (checkpoints.Store, error)
	// HasRunFrom reports whether a job's store has a run from the sources with these names. Such a
	// job is accepted even if the cluster does not know its sources. nil: it is refused.
	HasRunFrom func(context.Context, job.Spec, job.StartNames) bool
	// Metrics answers GET /metrics. nil: 404.
	Metrics http.Handler

	Log *slog.Logger // nil: no log messages
}

// Gateway is a handler of HTTP requests.
type Gateway struct {
	Config
	sessions sessions
	drawings drawings
	uploads  *uploads.Queue
	handler  http.Handler
}

// New makes a gateway. The caller closes it when all requests have ended.
func New(c Config) *Gateway {
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	g := &Gateway{Config: c, uploads: uploads.NewQueue(maxUploads), sessions: sessions{coordinators: c.Coordinators, open: map[string]*session{}}}
	if g.Ready == nil {
		g.Ready = g.askForLeader
	}
	g.handler = g.protect(g.newRoutes())
	return g
}

// ServeHTTP implements http.Handler.
func (g *Gateway) ServeHTTP(w http.ResponseWriter, r *http.Request) { g.handler.ServeHTTP(w, r) }

// Close closes the connections to the coordinators.
func (g *Gateway) Close() error { return g.sessions.close() }

// answerer answers a request of a caller that has shown a token or the key. It returns an error
// instead if it has written nothing.
type answerer func(http.ResponseWriter, *http.Request, *session) error

// inJSON answers with the document that a call returns. A nil document is status 204.
func inJSON(call func(*http.Request, *session) (any, error)) answerer {
	return func(w http.ResponseWriter, r *http.Request, s *session) error {
		document, err := call(r, s)
		if err != nil {
			return err
		}
		if document == nil {
			w.WriteHeader(http.StatusNoContent)
		} else {
			writeJSON(w, http.StatusOK, addWarnings(w, document))
		}
		return nil
	}
}

// newRoutes returns the handler of all paths. Only /livez, /readyz, and the login form with its
// style need no proof.
func (g *Gateway) newRoutes() http.Handler {
	m := http.NewServeMux()
	m.HandleFunc("GET /livez", func(w http.ResponseWriter, _ *http.Request) {
		writeJSON(w, http.StatusOK, map[string]string{"status": "ok"})
	})
	m.HandleFunc("GET /readyz", g.answerReady)
	for pattern, answer := range map[string]answerer{
		"GET /v1/jobs":                  inJSON(listJobs),
		"POST /v1/jobs":                 g.submitJob,
		"GET /v1/jobs/{id}":             inJSON(getJob),
		"PATCH /v1/jobs/{id}":           inJSON(patchJob),
		"DELETE /v1/jobs/{id}":          deleteJobs,
		"POST /v1/deletions":            deleteJobs,
		"POST /v1/cancellations":        inJSON(cancelJobs),
		"POST /v1/jobs/{id}/{action}":   inJSON(controlJob),
		"GET /v1/jobs/{id}/events":      streamEvents,
		"GET /v1/jobs/{id}/series":      inJSON(g.getSeries),
		"GET /v1/jobs/{id}/logs":        g.getLogs,
		"GET /v1/jobs/{id}/project":     g.getProject,
		"GET /v1/jobs/{id}/weights":     g.getWeights,
		"GET /v1/workers":               inJSON(listWorkers),
		"POST /v1/workers/{id}/drain":   inJSON(drainWorker),
		"POST /v1/workers/{id}/undrain": undrainWorker,
		"GET /v1/queues":                inJSON(listQueues),
		"PUT /v1/queues/{name}":         inJSON(putQueue),
		"DELETE /v1/queues/{name}":      inJSON(deleteQueue),
		"GET /v1/secrets":               inJSON(listSecrets),
		"PUT /v1/secrets/{name}":        inJSON(putSecret),
		"DELETE /v1/secrets/{name}":     inJSON(deleteSecret),
		"GET /v1/usage":                 inJSON(getUsage),
		"GET /v1/demand":                inJSON(getDemand),
		"GET /v1/coordinators":          inJSON(listCoordinators),
		"GET /v1/openapi.json":          getSpecification,
		"GET /metrics":                  g.getMetrics,

		"GET /v1/jobs/{id}/outputs":           inJSON(g.listOutputs),
		"GET /v1/jobs/{id}/outputs/{name...}": g.getOutput,
	} {
		m.Handle(pattern, g.withSession(checkQuery(pattern, answer), writeProblem))
	}
	m.Handle("/v1/", g.withSession(func(w http.ResponseWriter, r *http.Request, _ *session) error {
		return explainPath(m, r)
	}, writeProblem))
	g.addPages(m)
	return m
}

func (g *Gateway) askForLeader(ctx context.Context) error {
	s, err := g.openSession(g.Key)
	if err != nil {
		return err
	}
	defer g.sessions.release(s)
	_, err = s.Cluster(ctx)
	return err
}

// answerReady tells load balancers whether a leader is known.
func (g *Gateway) answerReady(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), 2*time.Second)
	defer cancel()
	if g.Ready(ctx) != nil { // the reason names addresses, which are for callers with a proof
		writeJSON(w, http.StatusServiceUnavailable, map[string]string{"status": "no leader is known"})
		return
	}
	writeJSON(w, http.StatusOK, map[string]string{"status": "ok"})
}
