package server

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strconv"
	"strings"
	"time"

	"encoding/json/jsontext"
	"encoding/json/v2"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"google.golang.org/grpc/health/grpc_health_v1"

	"github.com/ringleader-dev/ringleader/proto/servingpb"
)

// newHandler returns the handler of all paths.
func (s *server) newHandler() http.Handler {
	private := http.NewServeMux()
	private.HandleFunc("POST /v1/recommend", s.handleRecommend)
	private.HandleFunc("POST /v1/actions", s.handleActions)
	private.HandleFunc("GET /{$}", s.handlePage)
	calls := newCallHandler(s)
	private.Handle(pathOf(servingpb.RecommendService_ServiceDesc.ServiceName), calls)
	private.Handle(pathOf(servingpb.ActionService_ServiceDesc.ServiceName), calls)
	all := http.NewServeMux()
	all.Handle(pathOf(grpc_health_v1.Health_ServiceDesc.ServiceName), s.withoutDeadline(calls))
	all.HandleFunc("GET /healthz", s.handleHealth)
	// An operator needs the metrics most when the limits refuse other requests.
	all.Handle("/metrics", s.checkCaller(promhttp.HandlerFor(s.metrics.registry, promhttp.HandlerOpts{})))
	all.Handle("/", s.checkCaller(s.limitRequests(s.Queue+maxReading, private)))
	return all
}

// recommend answers a client's request, or returns an error with a status for the client.
func (s *server) recommend(ctx context.Context, r *Request) (*Response, error) {
	if err := cmp.Or(checkActionCount(r.Actions), s.checkShown(r)); err != nil {
		return nil, err
	}
	answer, err := s.answerRequest(ctx, r)
	if err == nil {
		s.logPage(answer)
	} else {
		s.countFailure(r, err)
	}
	return answer, err
}

// answerRequest is recommend without the served log.
func (s *server) answerRequest(ctx context.Context, r *Request) (*Response, error) {
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, s.Deadline)
	defer cancel()
	p := s.usePool()
	recalled := s.recallActions(ctx, p.catalogue, r.User)
	q, err := p.checkRequest(r, recalled)
	p.inUse.Done()
	if err != nil {
		return nil, err
	}
	if s.isOverloaded() {
		return nil, errOverloaded
	}
	t := &task{ctx: ctx, request: r, recalled: recalled, query: q, checked: p, done: make(chan result, 1)}
	select {
	case s.queue <- t:
	default:
		return nil, errOverloaded
	}
	select {
	case r := <-t.done:
		if r.err == nil {
			s.metrics.countAnswer(time.Since(began), r.response)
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
	if s.isOverloaded() {
		return nil, errOverloaded // without reading the body
	}
	var request Request
	if err := decodeBody(w, r, maxBody, &request); err != nil {
		return nil, err
	}
	return s.recommend(r.Context(), &request)
}

func writeJSON(w http.ResponseWriter, status int, value any) {
	w.Header().Set("Content-Type", "application/json")
	// One write takes fewer system calls than a stream.
	text := takeBuffer()
	defer returnBuffer(text)
	_ = json.MarshalWrite(text, value, answerOptions) // fails only for numbers that are not finite
	text.WriteByte('\n')
	w.Header().Set("Content-Length", strconv.Itoa(text.Len()))
	w.WriteHeader(status)
	_, _ = w.Write(text.Bytes()) // fails only if the client has gone
}

// answerOptions write texts as the standard library's first encoder does.
var answerOptions = json.JoinOptions(jsontext.EscapeForHTML(true), jsontext.EscapeForJS(true),
	jsontext.AllowInvalidUTF8(true), jsontext.AllowDuplicateNames(true))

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
