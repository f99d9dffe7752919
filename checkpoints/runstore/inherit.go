package runstore

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/curves"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/retention"
	"github.com/ringleader-dev/ringleader/internal/object"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// Heir is a job that resumes a run, and keeps the best checkpoints of that run as its own.
type Heir struct {
	Spec      *job.Spec
	Origin    *checkpoints.Origin        // of the job's run; nil: unknown
	Validates func(ringleader.Step) bool // nil: it has no validations
	Storing   ringleader.Step            // of the checkpoint that the gang itself is writing
}

// Inherit describes the job's run so far, up to the resumed checkpoint in dir. If that checkpoint
// is another run's, Inherit first adds that run's best checkpoints to the job's run. The result is
// nil if the checkpoint is another job's.
func (h Heir) Inherit(ctx context.Context, from, to checkpoints.Store, dir string) (*rpcpb.Inheritance, error) {
	resumed, _, err := checkpoints.ReadManifest(ctx, from, dir)
	if err != nil || resumed.Job != h.Spec.What.Digest() {
		return nil, err
	}
	record, err := checkpoints.ReadRecord(ctx, from, dir, resumed)
	if err != nil {
		return nil, err
	}
	catalog, err := Read(ctx, to)
	if err != nil {
		return nil, err
	}
	own := catalog.Find(h.Origin)
	if h.Origin == nil {
		own = catalog.FindWriter(dir)
	}
	present, err := DescribeUpTo(ctx, to, own, resumed.Job, resumed.Step)
	if err != nil {
		return nil, err
	}
	var scored []curves.StoredRun
	offered := map[ringleader.Step]*rpcpb.CheckpointInfo{}
	if from.URL() != to.URL() || !own.Has(dir) {
		sources, err := Read(ctx, from)
		if err != nil {
			return nil, err
		}
		source := sources.FindWriter(dir)
		if source == nil {
			return nil, errors.New("the origin of " + dir + " cannot be read, so its run is unknown")
		}
		offered, err = DescribeUpTo(ctx, from, source, resumed.Job, resumed.Step)
		if err != nil {
			return nil, err
		}
		scored = append(scored, curves.StoredRun{Store: from, Run: source.Number()})
	}
	if own != nil {
		scored = append(scored, curves.StoredRun{Store: to, Run: own.Number()})
	}
	var ranking curves.Ranking
	err = object.RetryDenied(ctx, func() (err error) {
		ranking, err = curves.ReadRunRanking(ctx, h.Spec.Metric(), record, resumed.Step, scored...)
		return err
	})
	if ranking.Scores == nil { // if only some files fail, checkpoints without a score are kept
		return nil, err
	}
	maps.Copy(offered, present)
	for _, step := range h.chooseSteps(&ranking, slices.Sorted(maps.Keys(offered))) {
		if present[step] == nil && step != h.Storing {
			if err := h.addCheckpoint(ctx, from, to, offered[step].Directory); err != nil {
				return nil, err
			}
		}
		present[step] = offered[step]
	}
	return h.describeInheritance(&ranking, present), nil
}

// ReadOwnRun describes the job's run in its own store up to a step, and returns all its scores. It
// changes nothing.
func (h Heir) ReadOwnRun(ctx context.Context, store checkpoints.Store, last ringleader.Step) (*rpcpb.Inheritance, curves.Ranking, error) {
	var ranking curves.Ranking
	catalog, err := Read(ctx, store)
	if err != nil {
		return nil, ranking, err
	}
	own := catalog.Find(h.Origin)
	present, err := DescribeUpTo(ctx, store, own, h.Spec.What.Digest(), last)
	if err != nil || len(present) == 0 {
		return &rpcpb.Inheritance{}, ranking, err
	}
	newest := slices.Max(slices.Collect(maps.Keys(present)))
	dir := present[newest].Directory
	manifest, _, err := checkpoints.ReadManifest(ctx, store, dir)
	if err != nil {
		return nil, ranking, err
	}
	record, err := checkpoints.ReadRecord(ctx, store, dir, manifest)
	if err != nil {
		return nil, ranking, err
	}
	ranking, err = curves.ReadRunRanking(ctx, h.Spec.Metric(), record, newest, curves.StoredRun{Store: store, Run: own.Number()})
	if ranking.Scores == nil { // as in Inherit
		return nil, ranking, err
	}
	return h.describeInheritance(&ranking, present), ranking, nil
}

// ScoresStep reports whether the job evaluates or validates a step before its last one.
func (h Heir) ScoresStep(step ringleader.Step) bool {
	return h.evaluatesStep(step) || h.validatesStep(step)
}

func (h Heir) validatesStep(step ringleader.Step) bool {
	return h.Validates != nil && h.Validates(step)
}

// DescribeUpTo returns a run's readable checkpoints of one job up to a step. The run may be nil. Of
// two checkpoints at one step, it leaves out both, since only one can have led to the later steps.
func DescribeUpTo(
	ctx context.Context, store checkpoints.Store, r *Run, of ringleader.Digest, last ringleader.Step,
) (map[ringleader.Step]*rpcpb.CheckpointInfo, error) {
	described := map[ringleader.Step]*rpcpb.CheckpointInfo{}
	counts := map[ringleader.Step]int{}
	for _, c := range cmp.Or(r, &Run{}).Checkpoints {
		if c.Step > last || c.IsDenied() {
			continue
		}
		m, sum, err := checkpoints.ReadManifest(ctx, store, c.Dir)
		if checkpoints.IsDamage(err) || errors.Is(err, checkpoints.ErrVersion) || errors.Is(err, checkpoints.ErrDenied) {
			continue
		} else if err != nil {
			return nil, err
		}
		if m.Job == of {
			described[c.Step] = &rpcpb.CheckpointInfo{Step: int64(c.Step), Directory: c.Dir, StateDigest: m.State.String(), ManifestSha256: sum}
			counts[c.Step]++
		}
	}
	maps.DeleteFunc(described, func(step ringleader.Step, _ *rpcpb.CheckpointInfo) bool { return counts[step] > 1 })
	return described, nil
}

// addCheckpoint makes a checkpoint one of the job's run, and copies it unless the store has it. The
// origin comes first, because a complete checkpoint without one would count as the first run's.
func (h Heir) addCheckpoint(ctx context.Context, from, to checkpoints.Store, dir string) error {
	if h.Origin != nil {
		if err := checkpoints.WriteOrigin(ctx, to, dir, *h.Origin); err != nil {
			return err
		}
	}
	if len(checkpoints.Verify(ctx, to, dir)) == 0 {
		return nil
	}
	return checkpoints.Copy(ctx, from, to, dir)
}

// chooseSteps returns the steps to inherit: the best ones by the job's settings, and any whose
// evaluation a stop may have abandoned. steps must be in increasing order.
func (h Heir) chooseSteps(ranking *curves.Ranking, steps []ringleader.Step) (chosen []ringleader.Step) {
	policy := retention.Policy{Best: h.Spec.CountBest(), BothEnds: h.Spec.GuessesBest()}
	for _, step := range policy.ListBest(AttachScores(ranking, steps)) {
		chosen = append(chosen, ringleader.Step(step))
	}
	for _, step := range steps {
		_, isScored := ranking.Scores[step]
		if !isScored && step > 0 && h.evaluatesStep(step) && !h.Spec.What.Stops() {
			chosen = append(chosen, step)
		}
	}
	return chosen
}

func (h Heir) evaluatesStep(step ringleader.Step) bool {
	return h.Spec.How.Evaluate.IsDue(int64(step))
}

func (h Heir) describeInheritance(ranking *curves.Ranking, present map[ringleader.Step]*rpcpb.CheckpointInfo) *rpcpb.Inheritance {
	metric := ranking.Metric
	found := &rpcpb.Inheritance{Metric: &rpcpb.Metric{Name: metric.Name, Lowest: metric.Lowest, Guessed: metric.Guessed}}
	for _, step := range slices.Sorted(maps.Keys(present)) {
		c := present[step]
		if score, isKnown := ranking.Scores[step]; isKnown {
			c.Score = &score
		} else if h.mayBeBest(ranking, step) {
			found.Unscored = append(found.Unscored, c.Step)
		}
		found.Checkpoints = append(found.Checkpoints, c)
	}
	return found
}

// mayBeBest reports whether retention must keep a checkpoint whose score is unknown.
func (h Heir) mayBeBest(ranking *curves.Ranking, step ringleader.Step) bool {
	isValidated := h.validatesStep(step)
	switch {
	case h.Spec.What.Stops():
		return isValidated && (step >= ranking.Settled || h.Spec.CountBest() > 1)
	case len(ranking.Scores) == 0: // the run may have had another metric, at other steps
		return true
	}
	return isValidated || h.evaluatesStep(step)
}
