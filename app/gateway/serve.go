package gateway

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"time"
)

// Limits of connections. Streams of events have no write limit but their own.
const (
	headerLimit = 5 * time.Second
	readLimit   = 30 * time.Second
	idleLimit   = 2 * time.Minute
	drainLimit  = 2 * time.Second // for answers in progress when the server stops
	maxHeader   = 16 << 10
)

// Serve answers requests until ctx ends, and closes the listener and the gateway. Streams end with
// ctx.
func (g *Gateway) Serve(ctx context.Context, l net.Listener) error {
	live, stop := context.WithCancel(ctx)
	defer stop()
	h := &http.Server{
		Handler: g, ErrorLog: slog.NewLogLogger(g.Log.Handler(), slog.LevelDebug), MaxHeaderBytes: maxHeader,
		ReadHeaderTimeout: headerLimit, ReadTimeout: readLimit, IdleTimeout: idleLimit,
		BaseContext: func(net.Listener) context.Context { return live },
	}
	ended := make(chan error, 1)
	go func() { ended <- h.Serve(l) }()
	var err error
	select {
	case err = <-ended:
	case <-ctx.Done():
		draining, cancel := context.WithTimeout(context.WithoutCancel(ctx), drainLimit)
		defer cancel()
		if h.Shutdown(draining) != nil {
			_ = h.Close() // ends the answers that took too long
		}
		<-ended
	}
	return errors.Join(err, g.Close())
}
