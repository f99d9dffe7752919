package chaos

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader/cluster/local"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// preemptGang submits a job of one step and the highest priority, which takes a worker from the
// gang. The gang waits at its step until it is told to change.
func (i *injector) preemptGang(ctx context.Context, c *local.Cluster, n *injection) error {
	for _, at := range i.waiting {
		if at.Size < 2 {
			return fmt.Errorf("the gang has no worker that it could do without: %w", errNoTarget)
		}
	}
	urgent := i.plan.Job
	urgent.Name = "urgent"
	urgent.What.Steps, urgent.What.Epochs = 1, 0
	urgent.How.StopAt, urgent.How.Priority, urgent.How.Workers = 0, 1000, job.Workers{Min: 1, Max: 1}
	urgent.How.Store = fmt.Sprintf("%s-urgent-%d", strings.TrimRight(urgent.How.Store, "/"), n.step)
	text, err := job.Canonical(urgent)
	if err != nil {
		return err
	}
	i.joining, n.at = n, time.Now()
	if _, err := c.Client.Submit(ctx, &rpcpb.SubmitJobRequest{Spec: text}); err != nil {
		return err
	}
	i.limitJoin(c)
	return nil
}
