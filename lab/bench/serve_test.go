package bench

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/dataset/synth"
	"github.com/ringleader-dev/ringleader/recommender/serving/server"
)

// TestServerLoad measures a server that refuses every fourth request, and fails every fifth one of
// the others.
func TestServerLoad(t *testing.T) {
	var requests atomic.Int64
	stub := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var request server.Request
		err := json.NewDecoder(r.Body).Decode(&request)
		switch n := requests.Add(1); {
		case r.URL.Path != "/v1/recommend":
			w.WriteHeader(http.StatusNotFound)
		case err != nil || request.User == "" || request.Surface == "" || len(request.Candidates) != 5 || request.Count != 5:
			http.Error(w, "a ranker needs the place and the candidates, and a served log the count", http.StatusBadRequest)
		case n%4 == 0:
			w.WriteHeader(http.StatusTooManyRequests)
		case n%5 == 0:
			http.Error(w, "broken", http.StatusInternalServerError)
		}
	}))
	defer stub.Close()
	data := t.TempDir()
	if _, err := synth.Write(data, synth.Options{Users: 20, Items: 20, Dim: 8, Actions: 8, Requests: 3}); err != nil {
		t.Fatal(err)
	}
	o := ServeOptions{URL: stub.URL, Data: data, Candidates: 5, Rates: []int{400}, Clients: 4, Time: 50 * time.Millisecond, Opener: open.Opener{Stores: open.Stores{Getenv: os.Getenv}}}
	r, err := MeasureServer(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	l := r.Loads[0]
	if l.Answered != 12 || l.Refused != 5 || l.Failed != 3 || l.P50 <= 0 || l.P50 > l.P90 || l.P90 > l.P99 {
		t.Errorf("%+v: want the answers to 20 requests", l)
	}
	var text strings.Builder
	if err := r.Print(&text); err != nil || !strings.Contains(text.String(), "400") || !strings.Contains(text.String(), "first failure: status 500, broken") {
		t.Errorf("printed %q, %v", text.String(), err)
	}
	for _, c := range []struct {
		name   string
		change func(*ServeOptions)
		want   string
	}{
		{"without clients", func(o *ServeOptions) { o.Clients = 0 }, "--clients 0"},
		{"too many candidates", func(o *ServeOptions) { o.Candidates = 21 }, "--candidates 21: allowed: 1 to 20"},
		{"wrong server", func(o *ServeOptions) { o.URL += "/other" }, "failed: status 404"},
	} {
		o := o
		c.change(&o)
		if _, err := MeasureServer(t.Context(), o); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %s", c.name, err, c.want)
		}
	}
}

// TestLoadEndsWithItsContext: at one request a second, the last client would wait for an hour.
func TestLoadEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	stub := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { cancel() }))
	defer stub.Close()
	if _, err := sendLoad(ctx, stub.URL, [][]byte{nil}, 1, 3600, 2*time.Hour); !errors.Is(err, context.Canceled) {
		t.Errorf("%v, want the error of the context", err)
	}
}
