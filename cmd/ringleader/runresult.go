package main

import (
	"errors"
	"fmt"
	"math"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/curves"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/program"
)

// listResult returns what a script gets of its job: the last checkpoint, those that the job keeps
// for their scores or their steps, and the files of its hooks. It copies the files into a folder.
func (r *runFlags) listResult(cmd *cobra.Command, last string, step ringleader.Step, folder string) (program.Result, error) {
	ctx := cmd.Context()
	result, urls := program.Result{Last: step}, map[ringleader.Step]string{}
	if checkpoints.IsDir(last) { // a renamed copy has nothing beside it
		run, err := opener.Stores.FindRun(ctx, last, nil)
		if err != nil {
			return result, err
		}
		defer run.Store.Close()
		if err := r.addSteps(cmd, run, &result, urls); err != nil {
			return result, err
		}
		root, err := os.OpenRoot(folder)
		if err != nil {
			return result, err
		}
		defer root.Close()
		if err := program.FetchHookFiles(ctx, run.Store, run.Number, root, "."); err != nil {
			return result, fmt.Errorf("read the files of the script's hooks: %w", err)
		}
		result.Outputs = folder
	}
	urls[result.Last] = last
	result.Load = func(step ringleader.Step) (*checkpoints.State, error) {
		c, err := opener.Stores.LoadCheckpoint(ctx, urls[step], cmd.ErrOrStderr())
		if err != nil {
			return nil, err
		}
		return c.State, nil
	}
	return result, nil
}

// addSteps adds the checkpoints that the job's settings keep. Which others the store has depends on
// the cluster.
func (r *runFlags) addSteps(cmd *cobra.Command, run *open.Run, result *program.Result, urls map[ringleader.Step]string) error {
	keeps := &r.local.Job.How.Checkpoint
	stored, writers := run.ListStored()
	for _, f := range stored {
		isKept := keeps.KeepEvery > 0 && int64(f.Step)%keeps.KeepEvery == 0 && f.Step < result.Last
		if _, isKnown := urls[f.Step]; isKept && !isKnown && slices.Contains(writers[f.Dir], run.Number) {
			result.Kept = append(result.Kept, f.Step)
			urls[f.Step] = open.JoinURL(run.Store.URL(), f.Dir)
		}
	}
	if keeps.Best == (job.Best{}) {
		return nil
	}
	ranked, notes, err := run.ListBest(cmd.Context())
	// The evaluation at how.stop_at gives no score. The last checkpoint records the best of any
	// earlier validations, so a lack of scores does not mean that they were lost.
	if errors.Is(err, runstore.ErrNoScores) && r.local.Job.How.StopAt == int64(result.Last) {
		notes = []string{"how.stop_at has ended the job before its first validation, so the job has no best checkpoint"}
		err = nil
	}
	if printNotes(cmd.ErrOrStderr(), notes); err != nil {
		return err
	}
	// ListBest has reported any damage to the curves that matters for the choice.
	series, _ := curves.ReadRun(cmd.Context(), run.Store, run.Number)
	for _, f := range ranked[:min(len(ranked), max(1, r.local.Job.CountBest()))] {
		result.Best = append(result.Best, f.Step)
		urls[f.Step] = open.JoinURL(run.Store.URL(), f.Dir)
		result.Numbers = append(result.Numbers, curves.FindEvaluated(series, f.Step))
		// JSON has no infinity.
		result.Scores = append(result.Scores, max(-math.MaxFloat64, min(f.Value, math.MaxFloat64)))
	}
	return nil
}
