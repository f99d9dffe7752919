package gateway

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/getkin/kin-openapi/openapi3filter"
	"github.com/getkin/kin-openapi/routers"
	"github.com/getkin/kin-openapi/routers/gorillamux"
	"go.uber.org/goleak"

	"github.com/ringleader-dev/ringleader/coordinator"
	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/internal/identity/identitytest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// site is a gateway of a cluster with one coordinator. It holds each answer of the API against the
// description of the API.
type site struct {
	t     *testing.T
	keys  *identity.Keyring
	node  *coordinator.Coordinator
	url   string
	token string // shown by default
	api   routers.Router
}

func newSite(t *testing.T, change func(*Config), tune ...func(*coordinator.Config)) *site {
	t.Helper()
	s := &site{t: t, keys: identity.New()}
	cfg := coordinator.DefaultConfig()
	cfg.Bind, cfg.Dir, cfg.Keys = "127.0.0.1:0", t.TempDir(), s.keys
	for _, f := range tune {
		f(&cfg)
	}
	var err error
	s.node, err = coordinator.Start(cfg)
	noError(t, err)
	t.Cleanup(func() { noError(t, s.node.Close()) })
	c := Config{Coordinators: []string{s.node.Addr()}, Ready: func(context.Context) error {
		if !s.node.KnowsLeader() {
			return errors.New("no leader")
		}
		return nil
	}}
	c.Person, err = s.keys.Person("test")
	noError(t, err)
	c.Key = "key"
	if change != nil {
		change(&c)
	}
	g := New(c)
	server := httptest.NewServer(g)
	t.Cleanup(func() { server.Close(); noError(t, g.Close()) })
	s.url, s.token = server.URL, c.Key
	doc, err := openapi3.NewLoader().LoadFromData(specification)
	noError(t, err)
	noError(t, doc.Validate(t.Context()))
	s.api, err = gorillamux.NewRouter(doc)
	noError(t, err)
	cl, err := client.Dial(c.Coordinators, identitytest.Admin(t, s.keys), client.Options{})
	noError(t, err)
	_, err = cl.Cluster(t.Context()) // waits for a leader
	noError(t, err)
	noError(t, cl.Close())
	return s
}

// forTokens makes a gateway for callers with tokens, as a coordinator has.
func forTokens(c *Config) { c.Person, c.Key = nil, "" }

func (s *site) newToken(role identity.Role, name string) string {
	s.t.Helper()
	secret, _, err := s.keys.NewToken(role, name, "", time.Now().Add(time.Hour))
	noError(s.t, err)
	return string(secret)
}

// send sends a request and returns the answer. headers are names and values.
func (s *site) send(method, path, body string, headers ...string) (int, string) {
	s.t.Helper()
	r, err := http.NewRequestWithContext(s.t.Context(), method, s.url+path, strings.NewReader(body))
	noError(s.t, err)
	if s.token != "" {
		r.Header.Set("Authorization", "Bearer "+s.token)
	}
	if body != "" {
		r.Header.Set("Content-Type", "application/json")
	}
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
		if headers[i] == "Host" {
			r.Host = headers[i+1]
		}
	}
	client := http.Client{CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	w, err := client.Do(r)
	noError(s.t, err)
	defer w.Body.Close()
	text, err := io.ReadAll(w.Body)
	noError(s.t, err)
	s.checkAnswer(r, w, text)
	return w.StatusCode, string(text)
}

// checkAnswer fails the test if the description of the API does not have this answer.
func (s *site) checkAnswer(r *http.Request, w *http.Response, text []byte) {
	s.t.Helper()
	route, parameters, err := s.api.FindRoute(r)
	if err != nil || strings.HasPrefix(w.Header.Get("Content-Type"), "text/event-stream") {
		return // a page, a path that does not exist, or a stream
	}
	in := &openapi3filter.ResponseValidationInput{
		RequestValidationInput: &openapi3filter.RequestValidationInput{Request: r, PathParams: parameters, Route: route},
		Status:                 w.StatusCode, Header: w.Header, Options: &openapi3filter.Options{IncludeResponseStatus: true},
	}
	in.SetBodyBytes(text)
	if err := openapi3filter.ValidateResponse(s.t.Context(), in); err != nil {
		s.t.Errorf("%s %s: %d %s\n%v", r.Method, r.URL.Path, w.StatusCode, text, err)
	}
}

// want sends a request, fails the test unless the answer has this status, and decodes the answer.
func (s *site) want(status int, method, path, body string, headers ...string) map[string]any {
	s.t.Helper()
	got, text := s.send(method, path, body, headers...)
	if got != status {
		s.t.Fatalf("%s %s: status %d, want %d: %s", method, path, got, status, text)
	}
	answer := map[string]any{}
	if strings.HasPrefix(text, "{") {
		noError(s.t, json.NewDecoder(bytes.NewReader([]byte(text))).Decode(&answer))
	}
	return answer
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newJob returns the body of a submission.
func newJob(name, store string) string {
	return fmt.Sprintf(`{"job": {"name": %q, "what": {"data": "/data", "steps": 100}, "how": {"store": %q}}}`, name, store)
}
