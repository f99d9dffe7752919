package runstore

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/runname"
	"github.com/ringleader-dev/ringleader/job"
)

// A resume may begin at any checkpoint of its run, because it trains the missing steps again. An
// export or a server cannot, so for the purpose ToUse a run's name means the one checkpoint with
// which the run has succeeded, and nothing stands in for it.

// readResult calls read for the result of the run that n means.
func (n *Named) readResult(ctx context.Context, name string, read func(dir string) error) error {
	result := n.Run.Newest()
	why, err := n.explainFailure(ctx, name, result)
	if err != nil {
		return err
	}
	if why != "" {
		return fmt.Errorf("%w: %s; to use its newest state anyway, name %s/%s", runname.ErrNoResult, why, name, runname.Last)
	}
	if err = read(result.Dir); checkpoints.IsDamage(err) {
		return fmt.Errorf("its result %s is damaged: %w; resume the run to train its last steps again, "+
			"or name an earlier checkpoint from `ringleader checkpoint list`", result.Dir, err)
	}
	return err
}

// explainFailure says why the newest checkpoint of n's run is not its result, or returns "".
func (n *Named) explainFailure(ctx context.Context, name string, newest Checkpoint) (string, error) {
	state := ""
	if !n.IsStore {
		state = readText(findFolder(name), RunState)
	}
	switch {
	case newest.hasFailed():
		return fmt.Sprintf("the evaluation of its last step, %d, has failed", newest.Step), nil
	case newest.completesRun():
		return "", nil
	case state == "running":
		return fmt.Sprintf("it is unfinished, with a checkpoint of step %d", newest.Step), nil
	case state == "failed" || state == "cancelled":
		return fmt.Sprintf("its state is %s, and its newest checkpoint is of step %d", state, newest.Step), nil
	case newest.IsResult() && n.IsStore:
		return fmt.Sprintf("how.stop_at has ended it at step %d, which only its directory or its job stands for", newest.Step), nil
	case newest.IsResult(), newest.Origin == nil && state == "succeeded":
		return "", nil
	case newest.Origin != nil:
		return fmt.Sprintf("it is unfinished or has failed, and its newest checkpoint is of step %d", newest.Step), nil
	}
	return n.explainUnrecorded(ctx, newest)
}

// explainUnrecorded is explainFailure for a checkpoint without an origin, as early versions, Go
// programs and `checkpoint import` write it. It is a result unless its job proves that steps are
// missing.
func (n *Named) explainUnrecorded(ctx context.Context, c Checkpoint) (string, error) {
	m, _, err := checkpoints.ReadManifest(ctx, n.Store, c.Dir)
	var text []byte
	if err == nil {
		text, err = checkpoints.ReadJob(ctx, n.Store, c.Dir, m)
	}
	if err != nil && !checkpoints.IsDamage(err) { // the reader reports damage
		return "", err
	}
	spec, _ := job.FromCanonical(text) // Go programs may store any JSON
	steps, mayStopEarly := spec.What.KnownSteps(), spec.What.Stop != (job.Stop{})
	hasStopped := !n.IsStore && int64(c.Step) == spec.How.StopAt
	if c.Step == 0 || int64(c.Step) >= steps || mayStopEarly || hasStopped {
		return "", nil
	}
	return fmt.Sprintf("it is unfinished, at step %d of %d", c.Step, steps), nil
}

// findOnlyNested returns the folder below n's store that has all of its checkpoints, as in the copy
// of a run's directory. It returns "" if the store has checkpoints of its own, or none.
func (n *Named) findOnlyNested() (string, error) {
	var folders []string
	for _, f := range n.Checkpoints {
		if f.Committed && isNested(f) && !slices.Contains(folders, path.Dir(f.Dir)) {
			folders = append(folders, path.Dir(f.Dir))
		}
	}
	switch len(folders) {
	case 0:
		return "", nil
	case 1:
		return n.Store.URL() + "/" + folders[0], nil
	}
	return "", fmt.Errorf("it has no checkpoint of its own, and %d folders with runs, such as %s and %s; name one of them",
		len(folders), folders[0], folders[1])
}

// reportStandIn says that a name may mean another run or checkpoint than the user expects. That is
// an error for whoever uses the result, and a warning for all others.
func (n *Named) reportStandIn(q Request, problem, standIn string) {
	if q.Purpose != ToUse {
		warnf(q.Warn, "%s%s", problem, standIn)
	} else if n.Doubt == nil {
		n.Doubt = errors.New(problem + "; name a checkpoint from `ringleader checkpoint list`")
	}
}
