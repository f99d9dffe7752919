package reproduce

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/cluster/local"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/atomicfile"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/recommender/evaluation"
	"github.com/ringleader-dev/ringleader/worker/device"
)

// run is one training.
type run struct {
	arm       string // the first arm that has this job
	seed      uint64
	spec      job.Spec
	staleness []evaluation.Staleness
	result    *runResult // nil until the run is evaluated
}

func (r *run) jobDigest() string { return r.spec.What.Digest().String() }

func (r *run) dirName() string { return fmt.Sprintf("%s-seed-%d-%s", r.arm, r.seed, r.jobDigest()) }

// runResult is the content of resultName.
type runResult struct {
	Arm         string             `json:"arm"`
	Seed        uint64             `json:"seed"`
	StateDigest string             `json:"state_digest"`
	Seconds     float64            `json:"seconds"` // of the training since its last resumption
	Coverage    int                `json:"coverage_users"`
	Evaluation  *evaluation.Report `json:"evaluation"`
}

// resultName is the file in a run's directory that marks the run as finished.
const resultName = "result.json"

// readResult reads the result of a finished run. The result is nil if the file does not exist.
func readResult(file string) (*runResult, error) {
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var x runResult
	if err := json.Unmarshal(text, &x); err != nil || x.Evaluation == nil {
		return nil, exitcode.With(exitcode.Input, fmt.Errorf("result %s: ringleader reproduce did not write "+
			"this file (%v); remove it to evaluate the run again", file, err))
	}
	return &x, nil
}

func (x *runResult) hasStaleness(wanted []evaluation.Staleness) bool {
	for _, s := range wanted {
		if _, ok := x.Evaluation.PerUser[s]; !ok {
			return false
		}
	}
	return true
}

// executor trains and evaluates the runs of a grid.
type executor struct {
	*grid
	data *dataset.Dataset
	dev  device.Device

	mu       sync.Mutex
	log      io.Writer // receives a line for each finished run
	finished int
}

// finishRuns finishes all runs, Options.Parallel at the same time. After the first error, no
// further run begins.
func (e *executor) finishRuns(ctx context.Context) error {
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(e.o.Parallel)
	for _, r := range e.runs {
		all.Go(func() error {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			if err := e.finishRun(ctx, r); err != nil {
				return fmt.Errorf("run %s: %w", r.dirName(), err)
			}
			return nil
		})
	}
	return all.Wait()
}

// finishRun trains and evaluates a run, unless its directory has the result.
func (e *executor) finishRun(ctx context.Context, r *run) error {
	dir, err := e.runDir(r)
	if err != nil {
		return err
	}
	if r.result, err = readResult(filepath.Join(dir, resultName)); err != nil {
		return err
	}
	if r.result != nil && r.result.Coverage == e.o.CoverageUsers && r.result.hasStaleness(r.staleness) {
		e.logFinished(r, "finished before")
		return nil
	}
	began := time.Now()
	from, state, err := trainJob(ctx, e.o.Opener, r.spec, dir, e.o.Workers)
	if err != nil {
		return err
	}
	trained := time.Since(began).Seconds()
	report, err := evaluation.Run(ctx, evaluation.Options{
		Data: e.data, Job: r.spec.What, Params: state.Params, Device: e.dev, Threads: e.o.Workers,
		SkipBaselines: true, TowersOnly: true, Staleness: r.staleness, CoverageUsers: e.o.CoverageUsers, PerUser: true,
	})
	if err != nil {
		return err
	}
	r.result = &runResult{
		Arm: r.arm, Seed: r.seed, StateDigest: state.Digest().String(), Seconds: trained, Coverage: e.o.CoverageUsers,
		Evaluation: report,
	}
	if err := writeJSON(filepath.Join(dir, resultName), r.result); err != nil {
		return err
	}
	e.logFinished(r, fmt.Sprintf("trained from step %d in %.1f s, evaluated in %.1f s: Recall@10 %.4f, new only %.4f",
		from, trained, time.Since(began).Seconds()-trained, report.RecallAt10, report.NewOnly.RecallAt10))
	return nil
}

// runDir returns the directory of a run. An earlier grid may have trained the same job under the
// name of another arm.
func (g *grid) runDir(r *run) (string, error) {
	runs := filepath.Join(g.o.Dir, "runs")
	if err := os.MkdirAll(runs, 0o755); err != nil {
		return "", exitcode.With(exitcode.Input, fmt.Errorf("--dir: %w", err))
	}
	entries, err := os.ReadDir(runs)
	if err != nil {
		return "", err
	}
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), "-"+r.jobDigest()) {
			return filepath.Join(runs, e.Name()), nil
		}
	}
	return filepath.Join(runs, r.dirName()), nil
}

// trainJob trains a job to its end in dir, from the newest checkpoint there. It returns the first
// step and the last state.
func trainJob(
	ctx context.Context, opener open.Opener, spec job.Spec, dir string, workers int,
) (from ringleader.Step, _ *checkpoints.State, _ error) {
	o := local.Options{Job: spec, Dir: dir, Coordinators: 1, Workers: min(workers, spec.What.Shards)}
	c, err := opener.Stores.LoadCheckpoint(ctx, dir, io.Discard)
	switch {
	case err == nil && c.Manifest.Job == spec.What.Digest():
		if c.State.Step == spec.LastStep() {
			return c.State.Step, c.State, nil
		}
		o.Resume, from = dir, c.State.Step
	case err == nil, checkpoints.IsDamage(err), errors.Is(err, fs.ErrNotExist):
		// The directory has another job, or a run that ended before its first checkpoint.
		if err := os.RemoveAll(dir); err != nil {
			return 0, nil, err
		}
	default:
		return 0, nil, err
	}
	if _, err := local.Run(ctx, opener, o, nil); err != nil {
		return from, nil, err
	}
	if c, err = opener.Stores.LoadCheckpoint(ctx, dir, io.Discard); err != nil {
		return from, nil, err
	}
	return from, c.State, nil
}

// evaluateBaselines evaluates the baselines of the data set, or reads them if an earlier grid has
// evaluated them in the same directory.
func (e *executor) evaluateBaselines(ctx context.Context) (map[string]evaluation.Result, error) {
	file := filepath.Join(e.o.Dir, "baselines-"+e.meta.Digest[:16]+".json")
	var all map[string]evaluation.Result
	if text, err := os.ReadFile(file); err == nil && json.Unmarshal(text, &all) == nil {
		return all, nil
	}
	all, err := evaluation.Baselines(ctx,
		evaluation.Options{Data: e.data, Threads: e.o.Workers, CoverageUsers: e.o.CoverageUsers})
	if err != nil {
		return nil, err
	}
	return all, writeJSON(file, all)
}

func writeJSON(file string, v any) error {
	text, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return err
	}
	return atomicfile.WriteFile(file, append(text, '\n'), 0o644)
}

func (e *executor) logFinished(r *run, text string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.finished++
	fmt.Fprintf(e.log, "%d/%d %s seed %d: %s\n", e.finished, len(e.runs), r.arm, r.seed, text)
}
