package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"

	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/spf13/pflag"

	"github.com/ringleader-dev/ringleader/app/gateway"
	"github.com/ringleader-dev/ringleader/coordinator"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/loopback"
	"github.com/ringleader-dev/ringleader/internal/weblisten"
)

// httpFlags are the flags of a coordinator's HTTP server.
type httpFlags struct{ address, cert, key string }

func (h *httpFlags) registerFlags(f *pflag.FlagSet) {
	f.StringVar(&h.address, "http", "", "HOST:PORT: address of an HTTP server with the API, metrics and pages, for callers with a token (default: none)")
	f.StringVar(&h.cert, "tls-cert", "", "FILE: certificate of --http, as PEM; a renewed one is used without a restart")
	f.StringVar(&h.key, "tls-key", "", "FILE: key of the certificate, as PEM")
}

// check refuses to send tokens over a network without TLS.
func (h *httpFlags) check() error {
	usage := func(format string, args ...any) error {
		return exitcode.With(exitcode.Usage, fmt.Errorf(format, args...))
	}
	if (h.cert == "") != (h.key == "") {
		return usage("--tls-cert %q, --tls-key %q: want both or none", h.cert, h.key)
	}
	if h.address == "" {
		if h.cert != "" {
			return usage("--tls-cert %s: allowed with --http", h.cert)
		}
		return nil
	}
	host, _, err := net.SplitHostPort(h.address)
	if err != nil {
		return usage("--http %s: %w; want HOST:PORT", h.address, err)
	}
	if !loopback.IsHost(host) && h.cert == "" {
		return usage("--http %s: tokens would travel unencrypted; want a loopback address, or --tls-cert and --tls-key", h.address)
	}
	return nil
}

// serveGateway starts the HTTP server of a coordinator, if there is one. The returned channel gets
// the error with which the server ends. Its pages have the curves of jobs in stores below a place.
func (h *httpFlags) serveGateway(ctx context.Context, node *coordinator.Coordinator, stores string, log *slog.Logger) (<-chan error, error) {
	served := make(chan error, 1)
	if h.address == "" {
		context.AfterFunc(ctx, func() { served <- nil })
		return served, nil
	}
	l, url, err := weblisten.Listen("--http", h.address, &weblisten.TLS{Cert: h.cert, Key: h.key, Log: log})
	if err != nil {
		return nil, err
	}
	g := gateway.New(gateway.Config{Coordinators: []string{node.Addr()}, TLS: h.cert != "", Log: log, ReadThinnedCurves: readCurvesBelow(stores),
		HasRunFrom: opener.HasRunFrom,
		Metrics:    promhttp.HandlerFor(newMetricsRegistry(node.Metrics()), promhttp.HandlerOpts{}), Ready: func(context.Context) error {
			if !node.KnowsLeader() {
				return errors.New("no leader is known")
			}
			return nil
		}})
	log.Info("HTTP server", "url", url)
	go func() { served <- g.Serve(ctx, l) }()
	return served, nil
}
