package gpucheck

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/ringleader-dev/ringleader/dataset/synth"
	"github.com/ringleader-dev/ringleader/internal/atomicfile"
	"github.com/ringleader-dev/ringleader/worker/device/cuda"
)

//go:embed builtin.yaml
var builtInJob []byte

// smallBuiltIn shrinks that job. Its sizes still suit the tuned kernels.
var smallBuiltIn = []string{
	"what.steps=6", "what.optimizer.lr=0.01", "what.negatives.in_batch=8", "what.negatives.random=24",
	"what.model.layers=1", "what.model.width=16", "what.model.window=8", "what.model.dim=16", "what.model.item_hidden=32",
}

// archWithoutBFloat16 is that of a T4. A later GPU lacks bfloat16 only after a wrong result.
const archWithoutBFloat16 = "sm_75"

// checkBuiltIn checks our own kernels with the built-in models. unlisted is the error of cuda.List.
func (c *checker) checkBuiltIn(ctx context.Context, unlisted error) error {
	if len(c.gpus) == 0 {
		c.runCheck(ctx, "built-in model", func() (string, error) { return "", skipped{explainUnlisted(unlisted)} })
		return nil
	}
	err := c.checkRecommender(ctx)
	if err == nil && c.includes("sums") {
		c.checkSums(ctx)
	}
	if err == nil && c.includes("published") {
		err = c.checkPublished(ctx)
	}
	if err == nil && c.includes("ranker") {
		err = c.checkRanker(ctx)
	}
	return err
}

// writeJob writes a job file into a new folder, beside generated data.
func (c *checker) writeJob(name string, text []byte, data synth.Options) (jobFile, error) {
	dir := filepath.Join(c.dir, name)
	if _, err := synth.Write(filepath.Join(dir, "data"), data); err != nil {
		return jobFile{}, fmt.Errorf("generate data: %w", err)
	}
	file := jobFile{Path: filepath.Join(dir, "job.yaml"), Workers: countWorkers(len(c.gpus))}
	return file, atomicfile.WriteFile(file.Path, text, 0o644)
}

var precisions = []string{"float32", "bfloat16"}

// checkRecommender runs the parts gradient and job.
func (c *checker) checkRecommender(ctx context.Context) error {
	data := synth.Options{Users: 2 * countWorkers(len(c.gpus)), Items: 3000, Actions: 1200, Dim: 64, Holdout: -1, Seed: 1}
	if c.Small {
		data.Items = 100
		data.Actions = 60
		data.Dim = 16
	}
	base, err := c.writeJob("recommender", builtInJob, data)
	if err != nil {
		return err
	}
	if c.Small {
		base.Set = smallBuiltIn
	}
	for _, precision := range precisions {
		file := base.with("what.precision=" + precision)
		if c.includes("gradient") {
			c.checkGradients(ctx, file, precision)
		}
		if c.includes("job") {
			c.runCheck(ctx, "job in "+precision, func() (string, error) {
				if err := findGangObstacle(c.gpus, precision); err != nil {
					return "", err
				}
				return c.checkPromise(ctx, file)
			})
		}
	}
	return nil
}

// findObstacle returns why our kernels cannot compute on a GPU in a precision, or nil.
func findObstacle(g cuda.Info, precision string) error {
	switch {
	case errors.Is(g.Problem, cuda.ErrUnsupported):
		return skipped{fmt.Errorf("%s trains only programs: %w", g.Name, g.Problem)}
	case g.Problem != nil:
		return g.Problem
	case precision == "float32" || g.Limit == nil:
		return nil
	case g.Arch == archWithoutBFloat16:
		return skipped{g.Limit}
	}
	return g.Limit
}

// findGangObstacle is findObstacle for GPUs that train together.
func findGangObstacle(gpus []cuda.Info, precision string) error {
	for _, g := range gpus {
		if err := findObstacle(g, precision); err != nil {
			return err
		}
	}
	if haveSeveralClasses(gpus) {
		return skipped{errors.New("GPUs of different numerics classes do not train together; select one model with CUDA_VISIBLE_DEVICES")}
	}
	return nil
}
