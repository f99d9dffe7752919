package server

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus/promhttp"
	"google.golang.org/grpc/health/grpc_health_v1"

	"github.com/ringleader-dev/ringleader/internal/strictjson"
	"github.com/ringleader-dev/ringleader/proto/servingpb"
)

// newHandler returns the handler of all paths.
func (s *server) newHandler() http.Handler {
	private := http.NewServeMux()
	private.HandleFunc("POST /v1/recommend", s.handleRecommend)
	private.HandleFunc("POST /v1/actions", s.handleActions)
	private.HandleFunc("GET /{$}", s.handlePage)
	private.Handle("GET /metrics", promhttp.HandlerFor(s.metrics.registry, promhttp.HandlerOpts{}))
	calls := newCallHandler(s)
	private.Handle(pathOf(servingpb.RecommendService_ServiceDesc.ServiceName), calls)
	private.Handle(pathOf(servingpb.ActionService_ServiceDesc.ServiceName), calls)
	all := http.NewServeMux()
	all.Handle(pathOf(grpc_health_v1.Health_ServiceDesc.ServiceName), s.withoutDeadline(calls))
	all.HandleFunc("GET /healthz", s.handleHealth)
	all.Handle("/", s.checkCaller(s.limitRequests(s.Queue+maxReading, private)))
	return all
}

// limitRequests refuses requests while there are most others, so that slow clients with large
// requests cannot use up the memory.
func (s *server) limitRequests(most int, next http.Handler) http.Handler {
	slots := make(chan struct{}, most)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case slots <- struct{}{}:
			defer func() { <-slots }()
			next.ServeHTTP(w, r)
		default:
			s.writeError(w, r, errQueueFull)
		}
	})
}

// recommend answers a request, or returns an error with a status for the client.
func (s *server) recommend(ctx context.Context, r *Request) (*Response, error) {
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, s.Deadline)
	defer cancel()
	c := s.readCatalogue()
	recalled := s.recallActions(ctx, c, r.User)
	q, err := c.checkRequest(r, recalled, s.pool.Load().findFeatureTable())
	c.readers.Done()
	if err != nil {
		return nil, err
	}
	t := &task{ctx: ctx, request: r, recalled: recalled, query: q, checked: c, done: make(chan result, 1)}
	select {
	case s.queue <- t:
	default:
		return nil, errQueueFull
	}
	select {
	case r := <-t.done:
		if r.err == nil {
			s.metrics.countAnswer(time.Since(began))
		}
		return r.response, r.err
	case <-ctx.Done():
		if errors.Is(ctx.Err(), context.DeadlineExceeded) {
			return nil, refuse(http.StatusGatewayTimeout, "no answer within the deadline of %v", s.Deadline)
		}
		return nil, refuse(statusClientGone, "the client has closed the connection")
	}
}

// statusClientGone appears only in metrics: no client reads the answer.
const statusClientGone = 499

func (s *server) handleRecommend(w http.ResponseWriter, r *http.Request) {
	response, err := s.readAndRecommend(w, r)
	s.writeAnswer(w, r, response, err)
}

// writeAnswer writes a response, or else an error.
func (s *server) writeAnswer(w http.ResponseWriter, r *http.Request, response any, err error) {
	if s.stopping.Err() != nil {
		// Otherwise the client could send its next request while the server closes the connection.
		w.Header().Set("Connection", "close")
	}
	if err != nil {
		s.writeError(w, r, err)
		return
	}
	writeJSON(w, http.StatusOK, response)
}

func (s *server) readAndRecommend(w http.ResponseWriter, r *http.Request) (*Response, error) {
	if len(s.queue) == cap(s.queue) {
		return nil, errQueueFull // without reading the body
	}
	var request Request
	if err := decodeBody(w, r, &request); err != nil {
		return nil, err
	}
	return s.recommend(r.Context(), &request)
}

func decodeBody(w http.ResponseWriter, r *http.Request, request any) error {
	err := strictjson.Decode(http.MaxBytesReader(w, r.Body, maxBody), request)
	if _, tooLarge := errors.AsType[*http.MaxBytesError](err); tooLarge {
		return refuse(http.StatusRequestEntityTooLarge, "the request has more than %d bytes", maxBody)
	} else if err != nil {
		return refuse(http.StatusBadRequest, "body: %s", describeJSONError(err))
	}
	return nil
}

// describeJSONError describes an error of a JSON body without the names of Go types.
func describeJSONError(err error) string {
	var wrong *json.UnmarshalTypeError
	if errors.Is(err, io.EOF) {
		return "it is empty: want a JSON object"
	} else if !errors.As(err, &wrong) {
		return err.Error()
	}
	want := "a JSON object"
	switch wrong.Type.Kind() {
	case reflect.Int, reflect.Int64:
		want = "a whole number"
	case reflect.Float32:
		want = "a number"
	case reflect.String:
		want = "a string"
	case reflect.Bool:
		want = "true or false"
	case reflect.Slice:
		want = "a list"
	}
	return fmt.Sprintf("%s: got %s, want %s", cmp.Or(wrong.Field, "request"), wrong.Value, want)
}

func writeJSON(w http.ResponseWriter, status int, value any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(value) // fails only if the client has gone
}

// writeError answers with the status of an error, and counts the error.
func (s *server) writeError(w http.ResponseWriter, r *http.Request, err error) {
	status, text := s.reportError(err)
	if isCall(r) {
		writeCallError(w, status, text)
		return
	}
	if status == http.StatusTooManyRequests || status == http.StatusServiceUnavailable {
		w.Header().Set("Retry-After", "1")
	}
	writeJSON(w, status, map[string]string{"error": text})
}

// maxErrorText is the length of the longest error text for clients, in bytes. The texts repeat
// values of requests. gRPC sends them in headers, and many clients close the connection if these
// have more than 8 KiB.
const maxErrorText = 1000

// reportError counts an error, logs an error of the server itself, and returns the status and the
// text for the client.
func (s *server) reportError(err error) (status int, text string) {
	r, refused := errors.AsType[*refusal](err)
	if !refused {
		s.metrics.countStatus(http.StatusInternalServerError)
		s.Log.Error("cannot answer a request", "error", err)
		return http.StatusInternalServerError, "internal error; see the log of the server"
	}
	s.metrics.countStatus(r.status)
	if text = err.Error(); len(text) > maxErrorText {
		text = strings.ToValidUTF8(text[:maxErrorText], "") + "..."
	}
	return r.status, text
}

// handleHealth tells load balancers whether to send requests to this server.
func (s *server) handleHealth(w http.ResponseWriter, _ *http.Request) {
	if s.stopping.Err() != nil {
		writeJSON(w, http.StatusServiceUnavailable, map[string]string{"status": "stopping"})
		return
	}
	writeJSON(w, http.StatusOK, map[string]string{"status": "ok"})
}
