package gpucheck

import (
	"context"
	"errors"
	"fmt"

	"github.com/ringleader-dev/ringleader/dataset/synth"
	"github.com/ringleader-dev/ringleader/worker/device/cuda"
)

const publishedJob = "what: {data: data, steps: 1, model: {preset: pinnerformer}}\n"

// smallPublished shrinks the model, and keeps sums of a few thousand tokens.
var smallPublished = []string{
	"what.negatives.in_batch=8", "what.negatives.random=24", "what.model.layers=1", "what.model.width=16",
	"what.model.heads=1", "what.model.window=24", "what.model.dim=16", "what.model.item_hidden=32",
}

// checkPublished compares cuBLASLt with our own products on a shard of the published size. The
// library chooses its algorithms by size, so a small job runs other kernels than a real one. The
// CPU cannot be the judge here, since it would take minutes for this shard.
func (c *checker) checkPublished(ctx context.Context) error {
	data := synth.Options{Users: 128, Items: 20000, Actions: 400, Dim: 256, Holdout: -1, Seed: 1}
	if c.Small {
		data.Items = 100
		data.Actions = 40
		data.Dim = 16
	}
	file, err := c.writeJob("published", []byte(publishedJob), data)
	if err != nil {
		return err
	}
	file.Workers = 1
	if c.Small {
		file.Set = smallPublished
	}
	for _, g := range selectOnePerClass(c.gpus) {
		for _, precision := range precisions {
			c.runCheck(ctx, fmt.Sprintf("published shard in %s on %s", precision, g.Name), func() (string, error) {
				if err := findObstacle(g, precision); err != nil {
					return "", err
				}
				if g.NoLibrary != nil {
					return "", skipped{errors.New("there is no cuBLASLt to compare")}
				}
				return c.compareTwice(ctx, comparison{Job: file.with("what.precision=" + precision), GPU: g.Name, WithOwnProducts: true})
			})
		}
	}
	return nil
}

// compareTwice also requires the same bits from a second process, as the promise does.
func (c *checker) compareTwice(ctx context.Context, x comparison) (string, error) {
	first, err := c.compareInChild(ctx, x)
	if err != nil {
		return "", err
	}
	again, err := c.compareInChild(ctx, x)
	if err != nil {
		return "", err
	}
	if again != first {
		return "", fmt.Errorf("the results do not repeat: first %s, and then %s", first, again)
	}
	return first + " in two processes", nil
}

// selectOnePerClass returns the first GPU of each numerics class. cuBLASLt chooses the same
// algorithms on all GPUs of a class, so checking the others would add nothing.
func selectOnePerClass(gpus []cuda.Info) (some []cuda.Info) {
	isTaken := map[string]bool{}
	for _, g := range gpus {
		if !isTaken[g.Class] {
			some = append(some, g)
		}
		isTaken[g.Class] = true
	}
	return some
}
