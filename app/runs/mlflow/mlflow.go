// Package mlflow copies runs to a tracking server of MLflow, over its REST API. Begin with
// Server.Export.
package mlflow

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// Server is a tracking server.
type Server struct {
	URL *url.URL // the address that a browser opens; may have a user and a password
	// Token is sent as a bearer token if it is not empty.
	Token string
}

// Parse checks the URL of a server.
func Parse(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
		// The error does not repeat the text, which may have a password.
		return nil, errors.New("allowed: http://HOST:PORT, https://HOST/PATH")
	}
	return u, nil
}

// statusError is an answer with another status than 200.
type statusError struct {
	Call    string // runs/log-batch
	Status  int
	Code    string // of MLflow: RESOURCE_DOES_NOT_EXIST
	Message string
}

func (e *statusError) Error() string {
	text := fmt.Sprintf("MLflow answered %s with status %d", e.Call, e.Status)
	if e.Message != "" {
		text += ": " + e.Message
	}
	return text
}

// callLimit bounds each call.
const callLimit = time.Minute

// maxAnswer bounds the answers that are read, and maxMessage the part of them in an error.
const (
	maxAnswer  = 1 << 20
	maxMessage = 300
)

// call sends a request and reads the answer. answer may be nil. A request of url.Values is the
// query of a GET, any other is the JSON of a POST.
func (s Server) call(ctx context.Context, name string, request, answer any) error {
	ctx, cancel := context.WithTimeout(ctx, callLimit)
	defer cancel()
	at := s.URL.JoinPath("api/2.0/mlflow", name)
	at.User = nil
	r, err := newRequest(ctx, at, request)
	if err != nil {
		return err
	}
	if password, ok := s.URL.User.Password(); ok {
		r.SetBasicAuth(s.URL.User.Username(), password)
	}
	if s.Token != "" {
		r.Header.Set("Authorization", "Bearer "+s.Token)
	}
	client := http.Client{CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	defer client.CloseIdleConnections()
	response, err := client.Do(r)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(io.LimitReader(response.Body, maxAnswer))
	if err != nil {
		return fmt.Errorf("read MLflow's answer to %s: %w", name, err)
	}
	if response.StatusCode != http.StatusOK {
		return explainStatus(name, response.StatusCode, text)
	}
	if answer == nil {
		return nil
	}
	if err := json.Unmarshal(text, answer); err != nil {
		return fmt.Errorf("MLflow's answer to %s is no JSON; is %s a tracking server?", name, s.URL.Redacted())
	}
	return nil
}

func newRequest(ctx context.Context, at *url.URL, request any) (*http.Request, error) {
	if query, isQuery := request.(url.Values); isQuery {
		at.RawQuery = strings.TrimPrefix(at.RawQuery+"&"+query.Encode(), "&")
		return http.NewRequestWithContext(ctx, http.MethodGet, at.String(), nil)
	}
	body, err := json.Marshal(request)
	if err != nil {
		return nil, err
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, at.String(), bytes.NewReader(body))
	if err == nil {
		r.Header.Set("Content-Type", "application/json")
	}
	return r, err
}

func explainStatus(name string, status int, text []byte) *statusError {
	e := &statusError{Call: name, Status: status}
	var content struct {
		Code    string `json:"error_code"`
		Message string `json:"message"`
	}
	if json.Unmarshal(text, &content) == nil {
		e.Code, e.Message = content.Code, strings.Join(strings.Fields(content.Message), " ")
	}
	if len(e.Message) > maxMessage {
		e.Message = strings.ToValidUTF8(e.Message[:maxMessage], "") + "..."
	}
	return e
}
