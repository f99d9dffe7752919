package worker

import (
	"context"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce/exact"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/curves"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
	"github.com/ringleader-dev/ringleader/worker/engine"
)

// progressReporter tells the leader and the curves about completed steps.
type progressReporter struct {
	as      *assignment
	replica *replica
	end     lastStepper
	curves  *curves.Recorder
	open    storeOpener
	leader  interface {
		leaderLink
		setHeldStep(ringleader.Step)
	}

	speed speed
}

// reportProgress tells the leader about a completed step. Only rank 0 sends the report.
// evaluates says that only the last evaluation remains.
func (p *progressReporter) reportProgress(s StepReport, tr *exact.Trailer, evaluates bool) {
	p.leader.setHeldStep(s.Step)
	p.speed.addStep(s, tr)
	if p.as.rank != 0 {
		return
	}
	p.speed.computing = average(p.speed.computing, p.measureComputing(tr))
	total := p.replica.Scalars()
	users, tokens := p.speed.perSecond()
	p.leader.sendToLeader(&rpcpb.AttachRequest{Message: &rpcpb.AttachRequest_Progress{Progress: &rpcpb.Progress{
		JobId:        p.as.JobId,
		Generation:   p.as.Generation,
		Step:         int64(s.Step),
		Steps:        int64(p.countSteps()),
		Loss:         s.Loss,
		Users:        total.Users,
		Tokens:       total.Tokens,
		StepSeconds:  s.Seconds,
		TimeMs:       time.Now().UnixMilli(),
		UsersPerS:    users,
		TokensPerS:   tokens,
		ShardSeconds: slices.Clone(p.speed.shardSeconds),
		ComputeShare: p.speed.computeShare(),
		Evaluates:    evaluates,
	}}})
}

// recordStep adds a completed step to the curves.
func (p *progressReporter) recordStep(s StepReport, tr *exact.Trailer) {
	users, _ := p.speed.perSecond()
	values := []curves.Value{
		{Name: curves.Loss, Value: s.Loss},
		{Name: curves.LearningRate, Value: s.LearningRate},
		{Name: curves.GradientNorm, Value: s.GradientNorm},
		{Name: curves.UsersPerSecond, Value: users},
		{Name: curves.WorkerSeconds, Value: s.Seconds * float64(s.Size)},
	}
	if _, known := p.replica.LearningRate(); !known {
		values = slices.Delete(values, 1, 2)
	}
	if s.Uncounted { // it has no means
		values = values[1:]
	} else {
		values = append(values, sortFigures(p.replica.Figures(tr))...)
	}
	p.curves.AddStep(curves.Entry{Step: s.Step, Time: time.Now(), Values: values})
	if s.Step == p.end.lastStep() {
		p.curves.StoreNow() // so that a job that has succeeded has its whole curves
	}
}

// measureComputing returns the seconds for which the average member has computed in the last step.
func (p *progressReporter) measureComputing(tr *exact.Trailer) (seconds float64) {
	for rank, m := range p.as.Members {
		seconds += tr.Pace(ringleader.Rank(rank)).Seconds() * float64(len(m.Shards))
	}
	return seconds / float64(p.as.size)
}

// countSteps returns the steps of the whole job, or 0 while they are not known.
func (p *progressReporter) countSteps() ringleader.Step {
	if last := p.replica.LastStep(0); last != engine.Endless {
		return last
	}
	return 0
}

// notePasses says at the end of a stream without epochs that its shards have come unequally far.
func (p *progressReporter) notePasses() {
	positions, _ := p.replica.Scalars().Positions.List()
	if lowest, highest, _ := checkpoints.FindPasses(positions); lowest != highest && p.as.rank == 0 && p.as.spec.What.Epochs == 0 {
		p.replica.note(fmt.Sprintf("the shards end in the passes %d to %d over the stream, so some examples were trained "+
			"more often than others; what.epochs trains each equally often", lowest+1, highest+1))
	}
}

// recallEnd returns a function that gives the leader the recorded loss of a job that an earlier
// attempt has finished, since no step will report one. For other jobs it returns nil.
func (p *progressReporter) recallEnd(ctx context.Context) (report func()) {
	as, total := p.as, p.replica.Scalars()
	if as.rank != 0 || as.ResumeUrl == "" || as.ResumeStep != int64(p.replica.StateStep()) {
		return nil
	}
	m := &rpcpb.Progress{
		JobId: as.JobId, Generation: as.Generation, Step: as.ResumeStep, Steps: int64(p.countSteps()),
		Users: total.Users, Tokens: total.Tokens, TimeMs: time.Now().UnixMilli(),
	}
	store := as.store(p.open)
	return func() {
		// The job also ends without its loss.
		_ = store.UseOnce(ctx, func(ctx context.Context, store checkpoints.Store) error {
			origin, err := checkpoints.ReadOrigin(ctx, store, path.Base(as.ResumeUrl))
			if origin != nil && origin.End != nil && origin.End.Loss != nil {
				m.Loss = *origin.End.Loss
				p.leader.sendToLeader(&rpcpb.AttachRequest{Message: &rpcpb.AttachRequest_Progress{Progress: m}})
			}
			return err
		})
	}
}

// speed has moving averages over the steps. Users, tokens and seconds are averaged separately, so
// that a long step counts more than a short one.
type speed struct {
	users, tokens, seconds float64
	shardSeconds           []float64 // for one shard, by rank
	computing              float64   // of seconds; only on rank 0
}

func (s *speed) addStep(r StepReport, tr *exact.Trailer) {
	s.users = average(s.users, float64(r.Users))
	s.tokens = average(s.tokens, float64(r.Tokens))
	s.seconds = average(s.seconds, r.Seconds)
	if s.shardSeconds == nil {
		for rank := range r.Size {
			s.shardSeconds = append(s.shardSeconds, tr.Pace(ringleader.Rank(rank)).Seconds())
		}
		return
	}
	for rank, old := range s.shardSeconds {
		s.shardSeconds[rank] = average(old, tr.Pace(ringleader.Rank(rank)).Seconds())
	}
}

func (s *speed) computeShare() float64 {
	if s.seconds == 0 {
		return 0
	}
	return min(1, s.computing/s.seconds) // members begin a step at slightly different times
}

func average(old, x float64) float64 {
	const weight = 0.9 // of the old average
	return weight*old + (1-weight)*x
}

func (s *speed) perSecond() (users, tokens float64) {
	if s.seconds == 0 {
		return 0, 0 // fake time stood still during the steps
	}
	return s.users / s.seconds, s.tokens / s.seconds
}
