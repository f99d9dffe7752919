package main

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/internal/testkit/faketime"
)

// TestAwaitRoute: the name server learns one coordinator's name after a minute.
func TestAwaitRoute(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		began, log := time.Now(), slog.New(slog.DiscardHandler)
		dial := func(_, address string) (net.Conn, error) {
			if address != "b:1" || time.Since(began) < time.Minute {
				return nil, &net.DNSError{Name: address, IsNotFound: true}
			}
			conn, _ := net.Pipe()
			return conn, nil
		}
		if err := awaitRoute(t.Context(), []string{"a:1", "b:1"}, dial, log); err != nil || time.Since(began) != time.Minute {
			t.Errorf("%v after %v, want success after a minute", err, time.Since(began))
		}
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Minute, cancel)
		if err := awaitRoute(ctx, []string{"a:1"}, dial, log); !errors.Is(err, context.Canceled) {
			t.Errorf("a worker that is stopped: %v", err)
		}
	})
}
