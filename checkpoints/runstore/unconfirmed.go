package runstore

import (
	"context"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
)

// MarkUnconfirmed sets checkpoints.Origin.AgreedAt in each checkpoint of a run after that step.
func MarkUnconfirmed(ctx context.Context, store checkpoints.Store, of *checkpoints.Origin, agreedAt ringleader.Step) error {
	catalog, err := Read(ctx, store)
	if err != nil {
		return err
	}
	run := catalog.Find(of)
	if run == nil {
		return nil
	}
	for _, c := range run.Checkpoints {
		if c.Step <= agreedAt || c.Origin == nil {
			continue
		}
		marked := *c.Origin
		marked.AgreedAt = int64(agreedAt)
		if err := checkpoints.WriteOrigin(ctx, store, c.Dir, marked); err != nil {
			return err
		}
	}
	return nil
}
