package reproduce

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/examples"
	"github.com/ringleader-dev/ringleader/internal/atomicfile"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/lab/reproduce/paper"
	"github.com/ringleader-dev/ringleader/recommender/evaluation"
)

// grid has the jobs of all arms and seeds.
type grid struct {
	o       Options
	meta    dataset.Meta
	tables  []paper.Table
	seeds   []uint64
	base    job.Spec
	jobFile string // of the base job
	runs    []*run // without repetitions: arms may have the same job
	byJob   map[ringleader.Digest]*run
	runsOf  map[string]map[string][]*run // by table and arm, in the order of seeds
}

// planGrid checks the options and makes the jobs of all arms. Nothing is trained yet.
func (o Options) planGrid(ctx context.Context) (*grid, error) {
	if err := o.prepareOptions(); err != nil {
		return nil, err
	}
	g, err := o.newGrid(ctx)
	if err != nil {
		return nil, err
	}
	if err := g.loadBaseJob(ctx); err != nil {
		return nil, err
	}
	if err := g.selectTables(); err != nil {
		return nil, exitcode.With(exitcode.Usage, err)
	}
	for i := range o.Seeds { // the first runs have one seed of every arm
		seed := g.base.What.Seed + uint64(i)
		g.seeds = append(g.seeds, seed)
		if err := g.addRuns(ctx, seed); err != nil {
			return nil, exitcode.With(exitcode.Input, err)
		}
	}
	return g, nil
}

// newGrid returns a grid without jobs, on the data set of the options.
func (o Options) newGrid(ctx context.Context) (_ *grid, err error) {
	g := &grid{o: o, byJob: map[ringleader.Digest]*run{}, runsOf: map[string]map[string][]*run{}}
	if !strings.Contains(o.Data, "://") {
		if g.o.Data, err = filepath.Abs(o.Data); err != nil {
			return nil, err
		}
	}
	if g.meta, err = o.Opener.ReadDataMeta(ctx, g.o.Data); err != nil {
		return nil, fmt.Errorf("--data %s: %w", o.Data, err)
	}
	return g, nil
}

// smallJob is the base job of a data set without an example job.
const smallJob = "name: reproduce\nwhat:\n  seed: 1\n  shards: 4\n" +
	"  users_per_shard: 16\n  steps: 200\n  model: {preset: small, window: 32}\n"

// loadBaseJob loads the base job. A job that comes from the program is first written to the
// directory of the runs, where users can read it.
func (g *grid) loadBaseJob(ctx context.Context) (err error) {
	if g.jobFile = g.o.JobFile; g.jobFile == "" {
		name, text, ok := examples.Job(g.meta.Name)
		if !ok {
			name, text = "base.yaml", []byte(smallJob)
		}
		if err := os.MkdirAll(g.o.Dir, 0o755); err != nil {
			return exitcode.With(exitcode.Input, fmt.Errorf("--dir: %w", err))
		}
		g.jobFile = filepath.Join(g.o.Dir, name)
		if err := atomicfile.WriteFile(g.jobFile, text, 0o644); err != nil {
			return fmt.Errorf("--dir: %w", err)
		}
	}
	g.base, err = g.loadJob(ctx, nil)
	if err == nil && g.base.How.Store != "" {
		err = exitcode.With(exitcode.Input,
			fmt.Errorf("job file %s: how.store is %s; want none, because every run has a store of its own",
				g.jobFile, g.base.How.Store))
	}
	return err
}

func (g *grid) selectTables() (err error) {
	has := paper.Columns{Surface: len(g.meta.Surfaces) > 0, Duration: g.meta.Durations}
	if g.tables, err = paper.Tables(g.o.Table, &g.base.What, has); err != nil || len(g.o.Arms) == 0 {
		return err
	}
	if len(g.tables) > 1 {
		return fmt.Errorf("--arms %s: want one table, not %s", strings.Join(g.o.Arms, ","), g.o.Table)
	}
	if err := g.tables[0].Only(g.o.Arms); err != nil {
		return fmt.Errorf("--arms: %w", err)
	}
	return nil
}

// loadJob loads the base job with the settings of an arm. Later settings win.
func (g *grid) loadJob(ctx context.Context, arm []string) (job.Spec, error) {
	set := append([]string{"what.data=" + g.o.Data}, g.o.Set...)
	if g.o.Steps > 0 {
		set = append(set, "what.epochs=0", fmt.Sprintf("what.steps=%d", g.o.Steps))
	}
	set = append(set, "how.stop_at=0", "how.checkpoint.keep=1")
	spec, _, err := g.o.Opener.LoadJob(ctx, g.jobFile, append(set, arm...))
	return spec, err
}

// addRuns adds a run of every arm with a seed. Arms with the same job share a run.
func (g *grid) addRuns(ctx context.Context, seed uint64) error {
	var errs []error
	for _, t := range g.tables {
		if g.runsOf[t.Name] == nil {
			g.runsOf[t.Name] = map[string][]*run{}
		}
		for _, a := range t.Arms {
			set := append(slices.Clone(a.Set), fmt.Sprintf("what.seed=%d", seed))
			spec, err := g.loadJob(ctx, set)
			if err != nil {
				errs = append(errs, fmt.Errorf("arm %s of %s: %w", a.Name, t.Name, err))
				continue
			}
			r := g.byJob[spec.What.Digest()]
			if r == nil {
				r = &run{arm: a.Name, seed: seed, spec: spec}
				g.byJob[spec.What.Digest()] = r
				g.runs = append(g.runs, r)
			}
			if s := evaluation.Staleness(a.Staleness); s != "" && !slices.Contains(r.staleness, s) {
				r.staleness = append(r.staleness, s)
			}
			g.runsOf[t.Name][a.Name] = append(g.runsOf[t.Name][a.Name], r)
		}
	}
	return errors.Join(errs...)
}
