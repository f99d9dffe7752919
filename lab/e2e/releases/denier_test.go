package releases

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path"
	"sync"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints/runstore/runmodel"
)

// denier stands before an S3 server, and refuses to read some checkpoints as S3 does for archived
// objects.
type denier struct {
	*httptest.Server

	mu        sync.Mutex
	denial    runmodel.Denial
	rewritten map[string]bool // by path
}

func startDenier(t *testing.T, address string) *denier {
	d := &denier{rewritten: map[string]bool{}}
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: address})
	proxy.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	d.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if d.refuses(r) {
			http.Error(w, "<Error><Code>InvalidObjectState</Code><Message>archived</Message></Error>", http.StatusForbidden)
			return
		}
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(d.Close)
	return d
}

func (d *denier) deny(denial runmodel.Denial) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.denial = denial
	clear(d.rewritten)
}

func (d *denier) refuses(r *http.Request) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	dir := path.Base(path.Dir(r.URL.Path))
	switch {
	case r.Method == http.MethodPut:
		d.rewritten[r.URL.Path] = true
	case r.Method != http.MethodGet:
	case dir == d.denial.Once:
		d.denial.Once = ""
		return true
	case dir == d.denial.Archived:
		return !d.rewritten[r.URL.Path]
	}
	return false
}
