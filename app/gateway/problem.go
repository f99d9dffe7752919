package gateway

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/internal/strictjson"
	"github.com/ringleader-dev/ringleader/job"
)

// problem is an error as RFC 9457 writes it. Field, Value and Allowed are set if the error is about
// one value of the request. Errors has each value of a job that is wrong.
type problem struct {
	Title   string       `json:"title"`
	Status  int          `json:"status"`
	Detail  string       `json:"detail"`
	Field   string       `json:"field,omitempty"`
	Value   string       `json:"value,omitempty"`
	Allowed string       `json:"allowed,omitempty"`
	Errors  []fieldError `json:"errors,omitempty"`
	// Objections have stopped the request, and Detail says how to waive them.
	Objections []objection.Objection `json:"objections,omitempty"`
}

type fieldError struct {
	Field  string `json:"field"`
	Detail string `json:"detail"`
}

func (p *problem) Error() string { return p.Detail }

// refuse returns an error with the status of the answer.
func refuse(status int, format string, args ...any) error {
	return &problem{Status: status, Detail: fmt.Sprintf(format, args...)}
}

// refuseValue refuses a value of the request.
func refuseValue(field, value, allowed string) error {
	if len(value) > maxShown {
		value = strings.ToValidUTF8(value[:maxShown], "") + "..."
	}
	return &problem{
		Status: http.StatusBadRequest, Detail: fmt.Sprintf("%s %q: want %s", field, value, allowed),
		Field: field, Value: value, Allowed: allowed,
	}
}

const maxShown = 100 // bytes of a value in an error

// readSwitch reads true or false in a query. A missing one is false.
func readSwitch(q url.Values, name string) (bool, error) {
	if text := q.Get(name); text != "" && text != "true" && text != "false" {
		return false, refuseValue(name, text, "true or false")
	}
	return q.Get(name) == "true", nil
}

// readNumber reads a number of a query. preset stands for a missing one.
func readNumber(q url.Values, name string, preset, lowest, highest int) (int, error) {
	text := q.Get(name)
	if text == "" {
		return preset, nil
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < lowest || n > highest {
		return 0, refuseValue(name, text, fmt.Sprintf("%d to %d", lowest, highest))
	}
	return n, nil
}

// readBody decodes the body of a request. want describes a good body in the error.
func readBody(r *http.Request, body any, want string) error {
	err := strictjson.Decode(r.Body, body)
	if err == nil || errors.As(err, new(*http.MaxBytesError)) {
		return err
	}
	return refuse(http.StatusBadRequest, "body: %v; want %s", err, want)
}

// statusOf are the answers to the refusals of coordinators.
var statusOf = map[codes.Code]int{
	codes.InvalidArgument:    http.StatusBadRequest,
	codes.Unauthenticated:    http.StatusUnauthorized,
	codes.PermissionDenied:   http.StatusForbidden,
	codes.NotFound:           http.StatusNotFound,
	codes.AlreadyExists:      http.StatusConflict,
	codes.FailedPrecondition: http.StatusConflict,
	codes.ResourceExhausted:  http.StatusTooManyRequests,
	codes.Unavailable:        http.StatusServiceUnavailable,
	codes.DeadlineExceeded:   http.StatusGatewayTimeout,
	codes.Unimplemented:      http.StatusNotImplemented,
}

// describeProblem returns an error as callers see it.
func describeProblem(err error) *problem {
	p := &problem{Status: http.StatusInternalServerError, Detail: err.Error()}
	var known *problem
	var tooLarge *http.MaxBytesError
	switch {
	case errors.As(err, &known):
		*p = *known
	case errors.As(err, &tooLarge):
		p.Status, p.Detail = http.StatusRequestEntityTooLarge, fmt.Sprintf("the request has more than %d bytes",
			tooLarge.Limit)
	case errors.Is(err, client.ErrNoLeader), errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		p.Status = http.StatusServiceUnavailable
	case errors.Is(err, checkpoints.ErrUnavailable):
		p.Status = http.StatusServiceUnavailable
	default:
		if s, found := statusOf[status.Code(err)]; found {
			p.Status = s
		}
	}
	p.Title = http.StatusText(p.Status)
	return p
}

// describeJobErrors returns the errors of a job's fields, all of them at once.
func describeJobErrors(err error) error {
	p := &problem{Status: http.StatusBadRequest, Detail: strings.ReplaceAll(err.Error(), "\n", "; ")}
	list := []error{err}
	if all, ok := err.(interface{ Unwrap() []error }); ok {
		list = all.Unwrap()
	}
	for _, e := range list {
		if f, ok := errors.AsType[*job.FieldError](e); ok {
			p.Errors = append(p.Errors, fieldError{f.Field, f.Error()})
		}
	}
	return p
}

// writeProblem answers with an error for programs.
func writeProblem(w http.ResponseWriter, _ *http.Request, err error) {
	p := describeProblem(err)
	switch p.Status {
	case http.StatusUnauthorized:
		w.Header().Set("WWW-Authenticate", `Bearer realm="ringleader"`)
	case http.StatusMethodNotAllowed:
		w.Header().Set("Allow", p.Allowed)
	case http.StatusServiceUnavailable, http.StatusTooManyRequests:
		w.Header().Set("Retry-After", "1")
	}
	w.Header().Set("Content-Type", "application/problem+json")
	w.WriteHeader(p.Status)
	encodeJSON(w, p)
}

func writeJSON(w http.ResponseWriter, status int, value any) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	encodeJSON(w, value)
}

// encodeJSON leaves <, > and & as they are, since people read the answers in terminals.
func encodeJSON(w http.ResponseWriter, value any) {
	e := json.NewEncoder(w)
	e.SetEscapeHTML(false)
	_ = e.Encode(value) // fails only if the client has gone
}

// explainPath refuses a request that no pattern matches: the path or its method is unknown.
func explainPath(m *http.ServeMux, r *http.Request) error {
	var methods []string
	for _, method := range []string{"GET", "POST", "PUT", "PATCH", "DELETE"} {
		other := r.Clone(r.Context())
		other.Method = method
		if _, pattern := m.Handler(other); strings.HasPrefix(pattern, method+" ") {
			methods = append(methods, method)
		}
	}
	if allowed := strings.Join(methods, ", "); allowed != "" {
		return &problem{
			Status: http.StatusMethodNotAllowed, Detail: fmt.Sprintf("%s %s: want %s", r.Method, r.URL.Path, allowed),
			Field: "method", Value: r.Method, Allowed: allowed,
		}
	}
	return refuse(http.StatusNotFound, "path %q: /v1/openapi.json lists the paths", r.URL.Path)
}
