package releases

import (
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"testing"
)

// failure is a way in which a read fails.
type failure string

const (
	deniedOnce   failure = "denied once"
	deniedAlways failure = "denied always"
	unavailable  failure = "unavailable"
	truncated    failure = "truncated"
)

// read is a request that reads from S3.
type read struct {
	method string // GET, HEAD or LIST
	name   string // the key, or the prefix of a listing
	repeat int    // the number of equal requests before it
}

// faultyS3 is a proxy for an S3 server. It records the reads, and fails one of them.
type faultyS3 struct {
	*httptest.Server

	mu      sync.Mutex
	reads   []read
	counts  map[read]int
	target  read
	failure failure
}

func startFaultyS3(t *testing.T, address string) *faultyS3 {
	f := &faultyS3{counts: map[read]int{}}
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: address})
	proxy.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	f.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch f.record(r) {
		case deniedOnce, deniedAlways:
			http.Error(w, "<Error><Code>AccessDenied</Code></Error>", http.StatusForbidden)
		case unavailable:
			http.Error(w, "<Error><Code>ServiceUnavailable</Code></Error>", http.StatusServiceUnavailable)
		case truncated:
			whole := httptest.NewRecorder()
			proxy.ServeHTTP(whole, r)
			maps.Copy(w.Header(), whole.Header())
			w.WriteHeader(whole.Code)
			_, _ = w.Write(whole.Body.Bytes()[:whole.Body.Len()/2]) // the connection then closes
		default:
			proxy.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(f.Close)
	return f
}

// plan sets the next command's fault, and returns the reads of the previous command.
func (f *faultyS3) plan(target read, how failure) (previous []read) {
	f.mu.Lock()
	defer f.mu.Unlock()
	previous = f.reads
	f.reads = nil
	clear(f.counts)
	f.target = target
	f.failure = how
	return previous
}

// record notes a request, and returns how it fails, or "".
func (f *faultyS3) record(r *http.Request) failure {
	this := read{method: r.Method, name: strings.TrimPrefix(r.URL.Path, "/bucket/")}
	if query := r.URL.Query(); query.Has("list-type") {
		this = read{method: "LIST", name: query.Get("prefix")}
	} else if len(query) > 0 || r.Method != http.MethodGet && r.Method != http.MethodHead {
		return ""
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	before := f.counts[this]
	f.counts[this]++
	isTargetFile := this == f.target
	this.repeat = before
	f.reads = append(f.reads, this)
	if this == f.target || isTargetFile && f.failure != deniedOnce {
		return f.failure
	}
	return ""
}
