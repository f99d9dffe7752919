package worker

import (
	"fmt"
	"slices"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce/exact"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
	"github.com/ringleader-dev/ringleader/worker/engine"
)

// reportProgress tells the leader about a completed step. Only rank 0 sends the report.
func (g *generation) reportProgress(s StepReport) {
	g.agent.setHeldStep(s.Step)
	g.speed.addStep(s, g.trailer)
	g.reportLink()
	if g.rank != 0 {
		return
	}
	g.speed.computing = average(g.speed.computing, g.measureComputing())
	total := g.replica.Scalars()
	users, tokens := g.speed.perSecond()
	g.agent.sendToLeader(&rpcpb.AttachRequest{Message: &rpcpb.AttachRequest_Progress{Progress: &rpcpb.Progress{
		JobId:        g.assign.JobId,
		Generation:   g.assign.Generation,
		Step:         int64(s.Step),
		Steps:        int64(g.countSteps()),
		Loss:         s.Loss,
		Users:        total.Users,
		Tokens:       total.Tokens,
		StepSeconds:  s.Seconds,
		TimeMs:       time.Now().UnixMilli(),
		UsersPerS:    users,
		TokensPerS:   tokens,
		ShardSeconds: slices.Clone(g.speed.shardSeconds),
		ComputeShare: g.speed.computeShare(),
		Evaluates:    s.Step >= g.lastStep() && g.storesBeforeEvaluating(),
	}}})
}

// measureComputing returns the seconds for which the average member has computed in the last step.
func (g *generation) measureComputing() (seconds float64) {
	for rank, m := range g.assign.Members {
		seconds += g.trailer.Pace(ringleader.Rank(rank)).Seconds() * float64(len(m.Shards))
	}
	return seconds / float64(g.size)
}

// countSteps returns the steps of the whole job, or 0 while they are not known.
func (g *generation) countSteps() ringleader.Step {
	if last := g.replica.LastStep(0); last != engine.Endless {
		return last
	}
	return 0
}

// notePasses says at the end of a stream without epochs that its shards have come unequally far.
func (g *generation) notePasses() {
	positions, _ := g.replica.Scalars().Positions.List()
	if lowest, highest, _ := checkpoints.FindPasses(positions); lowest != highest && g.rank == 0 && g.spec.What.Epochs == 0 {
		g.replica.note(fmt.Sprintf("the shards end in the passes %d to %d over the stream, so some examples were trained "+
			"more often than others; what.epochs trains each equally often", lowest+1, highest+1))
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
