package worker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/job"
)

// probeLimit bounds the delay of a worker by a store that does not answer.
const probeLimit = 5 * time.Second

// probeStore checks that this worker can store checkpoints of a job, before it trains. It returns
// an error if the store refuses the worker: then no later attempt would succeed. A store that does
// not answer, or is full, is no error, since training continues without checkpoints.
func (a *agent) probeStore(ctx context.Context, how job.How) error {
	ctx, cancel := context.WithTimeout(ctx, min(probeLimit, time.Duration(how.Deadlines.Store)))
	defer cancel()
	store, err := a.cfg.OpenStore(ctx, how.Store)
	if err == nil {
		defer store.Close()
		err = checkpoints.Probe(ctx, store, string(a.cfg.ID))
	}
	switch {
	case err == nil:
		return nil
	case errors.Is(err, checkpoints.ErrUnavailable), errors.Is(err, checkpoints.ErrCannotDelete):
	case errors.Is(err, checkpoints.ErrDenied), errors.Is(err, checkpoints.ErrRefused), errors.Is(err, checkpoints.ErrNotExist):
		// The job's history cuts a long text, and must have room for the cause.
		return fmt.Errorf("how.store %.300s: %w", how.Store, err)
	}
	a.cfg.Log.Warn("store of the job", "store", how.Store, "error", err)
	return nil
}
