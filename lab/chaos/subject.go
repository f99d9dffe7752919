package chaos

import (
	"context"
	_ "embed" // for the program
	"fmt"
	"path/filepath"

	"github.com/ringleader-dev/ringleader/cluster/local"
	"github.com/ringleader-dev/ringleader/dataset/synth"
	"github.com/ringleader-dev/ringleader/internal/atomicfile"
	"github.com/ringleader-dev/ringleader/job"
)

//go:embed recipe.py
var recipeSource []byte

//go:embed towers.py
var towersSource []byte

const withExact24 = "what.reduction=exact24"

// subject is a job that rounds train.
type subject struct {
	file string
	job  job.Spec
	want *outcome // of the undisturbed run
}

// prepareSubjects writes the jobs and their data, and runs each on one worker without faults.
func (c *chaos) prepareSubjects(ctx context.Context) (err error) {
	if _, err := synth.Write(filepath.Join(c.dir, "data"), synth.Options{Users: 240, Items: 120, Seed: 3}); err != nil {
		return err
	}
	const recommender = "data: data\n  model: {preset: tiny, dropout: 0.1}"
	if c.recommender, err = c.runUndisturbed(ctx, "job", recommender); err != nil {
		return err
	}
	err = c.options.EachRound(func(_ int, s Schedule) (err error) {
		if s.Exact24 && c.narrow == nil {
			c.narrow, err = c.runUndisturbed(ctx, "narrow", recommender, withExact24)
		}
		return err
	})
	if err != nil {
		return err
	}
	if c.report.StateDigest = c.recommender.want.digest; c.options.Python != "" {
		c.recipe, err = c.runProgram(ctx, "recipe", recipeSource, "how.python="+c.options.Python)
	}
	if err == nil && c.options.Torch != "" {
		c.towers, err = c.runProgram(ctx, "towers", towersSource, "how.python="+c.options.Torch,
			"what.program.sparse=true", fmt.Sprintf("what.steps=%d", jobSteps+towerSteps))
	}
	return err
}

// runProgram is runUndisturbed for a program with its own optimizer, which it writes to NAME.py.
func (c *chaos) runProgram(ctx context.Context, name string, source []byte, set ...string) (*subject, error) {
	if err := atomicfile.WriteFile(filepath.Join(c.dir, name+".py"), source, 0o644); err != nil {
		return nil, err
	}
	return c.runUndisturbed(ctx, name, "program: {file: "+name+".py}\n  optimizer: {name: program}", set...)
}

// runUndisturbed writes the job file NAME.yaml, with further lines of "what", and runs it.
func (c *chaos) runUndisturbed(ctx context.Context, name, what string, set ...string) (*subject, error) {
	text := fmt.Sprintf(`name: chaos
what:
  %s
  seed: 11
  shards: 12
  users_per_shard: 2
  steps: %d
how:
  checkpoint: {every: %d, keep: 3}
  deadlines: {hang: 1s, store: 2s}
`, what, jobSteps, checkpointEvery)
	s := &subject{file: filepath.Join(c.dir, name+".yaml")}
	err := atomicfile.WriteFile(s.file, []byte(text), 0o644)
	if err == nil {
		s.job, _, err = c.opener.LoadJob(ctx, s.file, set)
	}
	if err != nil {
		return nil, err
	}
	dir := filepath.Join(c.dir, "undisturbed-"+name)
	report, err := local.Run(ctx, c.opener, local.Options{Job: s.job, Dir: dir, Coordinators: 1, Workers: 1}, nil)
	if err != nil {
		return nil, fmt.Errorf("undisturbed run: %w", err)
	}
	s.want, err = c.inspectRun(ctx, dir, report, nil)
	return s, err
}

// subjectOf returns the job that a round trains.
func (c *chaos) subjectOf(s Schedule) *subject {
	if s.Towers {
		return c.towers
	}
	if s.Program {
		return c.recipe
	}
	if s.Exact24 {
		return c.narrow
	}
	return c.recommender
}
