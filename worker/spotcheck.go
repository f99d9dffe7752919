package worker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore"
	"github.com/ringleader-dev/ringleader/coordinator/history"
	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/worker/engine"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// A program may read a file in a late step, or through a native library, and no comparison at its
// loading sees that. If the file differs between workers, some shards get wrong gradients, and all
// members still hold the same state. So in some steps they first compute the same shard, and
// compare the results. That costs the time of one shard, and leaves the step as it is.
// how.verify is no substitute: it computes all shards twice, on a slower way.
//
// A difference that stays fails the job. A majority would not say which file is the right one, and
// the steps since the last agreement may be wrong already. Their checkpoints get a mark, so that no
// job continues them unawares. That agreement belongs to the state: a checkpoint records it, and a
// joiner learns it from the others, since a worker that has spoilt steps may return as a new one.

const (
	spotCheckEvery = 100 // steps
	// maxDifferences is how often members may differ about a step. Fewer may be a passing fault.
	maxDifferences = 3
)

// agreement is what a replica knows about the spot checks of its job.
type agreement struct {
	ofState   atomic.Int64    // the last step about which the state's workers have agreed; 0: none
	step      ringleader.Step // the last one about which this replica has agreed; 0: none
	witnesses int64           // the size of the gang in that step
	checks    int64           // that the gang has passed since it has loaded the state
	// how.verify has found a difference so often in that step, without a majority
	differences int
	differsAt   ringleader.Step
}

// spotChecks is the plan of a generation, which is the same on all members.
type spotChecks struct {
	isOn      bool
	isDue     bool              // a member has not been compared with the others yet
	agreedAt  []ringleader.Step // agreement.step, by rank
	witnesses int64             // of agreement.ofState; 0: unknown
}

// spotChecker makes the spot checks of a generation.
type spotChecker struct {
	as      *assignment
	replica *replica
	group   *allreduce.Group
	end     lastStepper
	states  stateComparer
	stores  jobStoreOpener
	leader  interface {
		sendNoteWithCause(id ringleader.JobID, text, cause string)
	}

	plan spotChecks
}

// wantsSpotChecks tells whether this member may expect the others to compute the same bits.
func (s *spotChecker) wantsSpotChecks() bool {
	w, waivers := &s.as.spec.What, s.as.spec.What.Program.Waivers()
	isWaived := waivers.Has(string(objection.Disagreement)) || waivers.Has(string(objection.OtherHost))
	return w.HasProgram() && w.Mixed != "allow" && s.as.MayObject && !isWaived
}

// planSpotChecks lets the members of a new generation tell each other what they know.
func (s *spotChecker) planSpotChecks(ctx context.Context, sharesAgreement bool) error {
	own := &s.replica.agreement
	step := int64(own.step)
	if !s.wantsSpotChecks() { // members may have been sent different waivers
		step = -1
	}
	all, err := s.gatherNumbers(ctx, step, own.checks)
	if err != nil {
		return err
	}
	own.checks = slices.Max(all[1])
	s.plan = spotChecks{isOn: slices.Min(all[0]) >= 0, isDue: slices.Contains(all[0], 0)}
	for _, step := range all[0] {
		s.plan.agreedAt = append(s.plan.agreedAt, ringleader.Step(step))
	}
	if !sharesAgreement {
		own.ofState.Store(max(own.ofState.Load(), slices.Max(all[0])))
		return nil
	}
	if all, err = s.gatherNumbers(ctx, own.ofState.Load(), own.witnesses); err != nil {
		return err
	}
	last := slices.Max(all[0])
	own.ofState.Store(last)
	if witness := slices.Index(s.plan.agreedAt, ringleader.Step(last)); witness >= 0 {
		s.plan.witnesses = all[1][witness]
	}
	return nil
}

// gatherNumbers returns, for each of its numbers, those that all members have passed, by rank.
func (s *spotChecker) gatherNumbers(ctx context.Context, own ...int64) ([][]int64, error) {
	words := make([]int64, len(own)*s.as.size)
	for i, number := range own {
		words[i*s.as.size+int(s.as.rank)] = number
	}
	err := s.group.SumInt64(ctx, s.replica.StateStep(), spotCheckBucket, words)
	return slices.Collect(slices.Chunk(words, s.as.size)), err
}

// spotCheckStep compares the members before a step, if that is due. It returns a *training.JobError
// on all members if they differ.
func (s *spotChecker) spotCheckStep(ctx context.Context) error {
	plan, next := &s.plan, s.replica.StateStep()+1
	isDue := plan.isDue || next%spotCheckEvery == 0 || next == s.end.lastStep()
	if !plan.isOn || !isDue || s.as.verifiesStep(next) {
		return nil
	}
	for attempt := 1; ; attempt++ {
		hashes, err := s.gatherSpotChecks(ctx)
		switch {
		case err != nil:
			return err
		case hashes == nil:
			plan.isDue = false
			return nil
		case slices.Min(hashes) == slices.Max(hashes):
			s.recordAgreement()
			return nil
		case attempt == maxDifferences:
			return s.objectToDifference(hashes)
		}
		if _, err := s.states.compareStates(ctx, checkpointBucket); err != nil {
			return err // a damaged state explains the difference, and can be replaced
		}
	}
}

// gatherSpotChecks returns the members' hashes by rank, or nil if one of them has none.
func (s *spotChecker) gatherSpotChecks(ctx context.Context) ([]int64, error) {
	living, end := engine.WhileGroupLives(ctx, s.group)
	hash, err := s.replica.SpotCheck(living)
	var lacksHash int64
	if errors.Is(err, training.ErrUncheckable) || training.IsJobError(err) {
		lacksHash, err = 1, nil // only a step tells all members of an error of the job
	}
	if err = end(err); err != nil {
		return nil, s.as.blameSelf(err)
	}
	all, err := s.gatherNumbers(ctx, int64(hash), lacksHash)
	if err != nil || slices.Contains(all[1], 1) {
		return nil, err
	}
	return all[0], nil
}

// recordAgreement is called when all members have found the same gradient for the coming step.
func (s *spotChecker) recordAgreement() {
	own, plan := &s.replica.agreement, &s.plan
	if next := s.replica.StateStep() + 1; next != own.step { // a step may be repeated
		own.step = next
		own.checks++
	}
	own.ofState.Store(int64(own.step))
	own.witnesses, plan.witnesses = int64(s.as.size), int64(s.as.size)
	plan.isDue, plan.agreedAt = false, slices.Repeat([]ringleader.Step{own.step}, s.as.size)
}

// judgeRepeatedDifference counts a difference between a shard's owner and the next member that
// how.verify could not settle. It returns nil on all members if the step deserves another attempt.
func (s *spotChecker) judgeRepeatedDifference(ctx context.Context, owner int) error {
	if !s.plan.isOn {
		return nil
	}
	own := &s.replica.agreement
	if step := s.replica.StateStep(); own.differsAt != step {
		own.differences, own.differsAt = 0, step
	}
	own.differences++
	all, err := s.gatherNumbers(ctx, int64(own.differences))
	if err != nil || slices.Max(all[0]) < maxDifferences {
		return err
	}
	return s.objectToMembers(owner, (owner+1)%s.as.size, s.findLastAgreement())
}

// objectToDifference names two members whose hashes differ. It prefers two that have trained
// together. The state is beyond doubt only if all members of its last agreement still agree.
func (s *spotChecker) objectToDifference(hashes []int64) error {
	agreedAt, last := s.plan.agreedAt, s.findLastAgreement()
	first, second := slices.Index(agreedAt, slices.Max(agreedAt)), -1
	var steady int64
	for rank, hash := range hashes {
		if hash == hashes[first] && agreedAt[rank] == last {
			steady++
		} else if hash != hashes[first] && (second < 0 || agreedAt[rank] > agreedAt[second]) {
			second = rank
		}
	}
	if steady > 0 && steady == s.plan.witnesses {
		last = 0
	}
	return s.objectToMembers(min(first, second), max(first, second), last)
}

func (s *spotChecker) findLastAgreement() ringleader.Step {
	return ringleader.Step(s.replica.agreement.ofState.Load())
}

// disagreement is the error of a job whose members compute different gradients.
type disagreement struct {
	error
	agreedAt ringleader.Step // later steps are in doubt; 0: none is
}

func (d *disagreement) Unwrap() error { return d.error }

func (s *spotChecker) objectToMembers(first, second int, agreedAt ringleader.Step) error {
	before := "they have made no step together"
	if agreedAt > 0 {
		before = fmt.Sprintf("the job's workers last agreed at step %d", agreedAt)
	}
	found := objection.Disagreement.Object(
		fmt.Sprintf("the workers %s and %s compute different gradients for the same examples at step %d, and %s",
			s.as.Members[first].WorkerId, s.as.Members[second].WorkerId, s.replica.StateStep()+1, before),
		"give all workers the same data, files and variables, and seed each random generator that the program creates")
	others := slices.DeleteFunc(s.as.spec.What.Program.Waive.List(), objection.Disagreement.Covers)
	return &training.JobError{Err: &disagreement{objection.OfJob(others).Check(found), agreedAt}}
}

// markUnconfirmed marks the run's checkpoints that a disagreement has made doubtful, if err is one.
// Every member does that before it reports the error, since the first report ends the job.
func (s *spotChecker) markUnconfirmed(ctx context.Context, err error) error {
	d, ok := errors.AsType[*disagreement](err)
	if !ok || d.agreedAt == 0 || s.as.origin == nil {
		return err
	}
	store := s.as.store(s.stores.openerFor(s.as.JobId))
	failed := store.UseOnce(ctx, func(ctx context.Context, store checkpoints.Store) error {
		return runstore.MarkUnconfirmed(ctx, store, s.as.origin, d.agreedAt)
	})
	if failed != nil {
		return &training.JobError{Err: fmt.Errorf("%w; do not resume from a later step than %d, whose checkpoints could not be marked: %w", err, d.agreedAt, failed)}
	}
	return err
}

// reportSpotChecks tells the job's history at its end how many steps were compared.
func (s *spotChecker) reportSpotChecks() {
	if s.as.rank != 0 || !s.wantsSpotChecks() || s.replica.lossStep == 0 {
		return
	}
	text := fmt.Sprintf("%d steps", s.replica.agreement.checks)
	if s.replica.agreement.checks == 1 {
		text = "1 step"
	}
	s.leader.sendNoteWithCause(ringleader.JobID(s.as.JobId), text, history.KindCompared)
}
