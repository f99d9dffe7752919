package program

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"syscall"
	"time"
)

// maxTurnWait bounds the wait for a worker that has been suspended during its loading.
const maxTurnWait = 6 * time.Hour

// awaitTurn waits until no other process of this machine loads the program, if its loadings could
// disturb each other: see project.Copy.LoadsInTurns. The caller calls end after the loading.
//
// The turn is the name of an abstract socket, so it needs no folder that all users can write, and
// ends with its process.
func (o *Options) awaitTurn(ctx context.Context) (end func(), _ error) {
	if !o.loadsInTurns {
		return func() {}, nil
	}
	name := fmt.Sprintf("@ringleader-loading-%x", sha256.Sum256([]byte(o.Copy.Main)))
	ctx, cancel := context.WithTimeoutCause(ctx, maxTurnWait, errors.New("another worker of this machine does not finish loading the program"))
	defer cancel()
	for {
		turn, err := net.Listen("unix", name)
		if err == nil {
			return func() { turn.Close() }, nil
		} else if !errors.Is(err, syscall.EADDRINUSE) {
			return nil, fmt.Errorf("wait for the other workers to load the program: %w", err)
		}
		if o.Heartbeat != nil {
			o.Heartbeat.Add(1)
		}
		select {
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		case <-time.After(20 * time.Millisecond):
		}
	}
}
