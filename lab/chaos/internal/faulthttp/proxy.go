// Package faulthttp is an HTTP proxy that injects the faults of servers and networks into requests.
package faulthttp

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"sync"
	"time"
)

// Proxy forwards requests to a server, and injects faults. Its methods may be called from several
// goroutines.
type Proxy struct {
	listener net.Listener
	server   http.Server
	back     *http.Transport
	pass     httputil.ReverseProxy
	ctx      context.Context // ends with Close
	cancel   context.CancelFunc
	all      sync.WaitGroup // the listener and all requests

	mu     sync.Mutex
	closed bool
	faults []*Fault
}

// New starts a proxy on a free loopback port. Only host and port of target count.
func New(target *url.URL) (*Proxy, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("listen before %s: %w", target.Host, err)
	}
	// An idle connection would break when the server restarts.
	p := &Proxy{listener: l, back: &http.Transport{DisableKeepAlives: true, DisableCompression: true}}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	quiet := log.New(io.Discard, "", 0)
	p.pass = httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(target)
			r.Out.Host = r.In.Host // the signature covers the host
		},
		Transport:      p.back,
		ModifyResponse: injectDownloadFault,
		// ends the connection to the client
		ErrorHandler: func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) },
		ErrorLog:     quiet,
	}
	p.server = http.Server{Handler: p, ErrorLog: quiet, ReadHeaderTimeout: time.Minute}
	p.all.Go(func() { _ = p.server.Serve(l) }) // the error says that Close was called
	return p, nil
}

// URL returns the URL of the proxy.
func (p *Proxy) URL() string { return "http://" + p.listener.Addr().String() }

// Close ends all requests and waits for them.
func (p *Proxy) Close() error {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	p.cancel()
	err := p.server.Close()
	p.all.Wait()
	p.back.CloseIdleConnections()
	return err
}

// Inject injects a fault into the next request, or into all requests until Fault.End. seed selects
// the place of the fault, for instance the bit to flip.
func (p *Proxy) Inject(k Kind, seed uint64) *Fault {
	f := &Fault{kind: k, seed: seed, over: make(chan struct{})}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.faults = append(p.faults, f)
	return f
}

// EndAll ends all faults.
func (p *Proxy) EndAll() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, f := range p.faults {
		f.End()
	}
	p.faults = nil
}

// findFault returns the fault of a kind for a request, and nil if there is none. A fault for one
// request ends.
func (p *Proxy) findFault(k Kind) *Fault {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, f := range p.faults {
		if f.kind == k && !f.hasEnded() {
			if f.requests.Add(1); k.isSingle() {
				f.End()
			}
			return f
		}
	}
	return nil
}

// addRequest counts a request, so that Close waits for it. It returns false after Close.
func (p *Proxy) addRequest() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.closed {
		p.all.Add(1)
	}
	return !p.closed
}

// minBody is the smallest body that is cut or has a flipped bit: smaller bodies are no data.
const minBody = 256

// answerFaultKey is the key of an *answerFault in the context of a request.
type answerFaultKey struct{}

// answerFault has the faults of the answer to one request.
type answerFault struct {
	p    *Proxy
	lost bool // the client gets no answer
}

var errLost = errors.New("injected fault: the answer is lost")

// ServeHTTP implements http.Handler.
func (p *Proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if !p.addRequest() {
		panic(http.ErrAbortHandler)
	}
	defer p.all.Done()
	ctx, cancel := context.WithCancel(context.WithValue(r.Context(), answerFaultKey{}, &answerFault{p: p}))
	defer cancel()
	defer context.AfterFunc(p.ctx, cancel)()
	if f := p.findFault(Hang); f != nil {
		select {
		case <-f.over:
		case <-ctx.Done():
			panic(http.ErrAbortHandler)
		}
		// A server that hangs reads its socket later, also requests of clients that have given up.
		late, cancel := context.WithCancel(context.WithoutCancel(ctx))
		defer cancel()
		defer context.AfterFunc(p.ctx, cancel)()
		ctx = late
	}
	if f := p.findFault(Slow); f != nil {
		select {
		case <-time.After(requestDelay):
		case <-ctx.Done():
			panic(http.ErrAbortHandler)
		}
	}
	if f := p.findFault(Refuse); f != nil {
		f.writeRefusal(w)
		return
	}
	if r.Method == http.MethodPut && r.ContentLength >= minBody {
		p.injectUploadFault(ctx, r)
	}
	p.pass.ServeHTTP(w, r.WithContext(ctx))
}

// injectUploadFault injects a fault into the body of a request, or into its answer.
func (p *Proxy) injectUploadFault(ctx context.Context, r *http.Request) {
	if f := p.findFault(CutUpload); f != nil {
		r.Body = &cutBody{r.Body, f.chooseOffset(r.ContentLength)}
		return
	}
	if f := p.findFault(FlipUpload); f != nil {
		r.Body = &flippedBody{r.Body, f.chooseOffset(r.ContentLength), f.chooseBit()}
		return
	}
	ctx.Value(answerFaultKey{}).(*answerFault).lost = p.findFault(LoseAnswer) != nil
}

// injectDownloadFault injects a fault into the body of an answer, or drops the answer.
func injectDownloadFault(a *http.Response) error {
	answer := a.Request.Context().Value(answerFaultKey{}).(*answerFault)
	if answer.lost {
		_ = a.Body.Close() // the client does not get the body
		return errLost
	}
	// Only objects have an ETag. Lists of objects are no data.
	if a.Request.Method != http.MethodGet || a.StatusCode != http.StatusOK || a.Header.Get("ETag") == "" || a.ContentLength < minBody {
		return nil
	}
	if f := answer.p.findFault(CutDownload); f != nil {
		a.Body = &cutBody{a.Body, f.chooseOffset(a.ContentLength)}
	} else if f := answer.p.findFault(FlipDownload); f != nil {
		a.Body = &flippedBody{a.Body, f.chooseOffset(a.ContentLength), f.chooseBit()}
	}
	return nil
}
