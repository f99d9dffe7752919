package coordinator

import (
	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/proto/logpb"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// Only the leader knows a gang's newest step, and the log gets a mark now and then. A job that has
// ended shows only what the log has, so that it looks the same under every leader. The leader
// therefore writes a gang's last progress before any command that may end the gang.

// closeGangs writes the last progress of the gangs that the commands may end, together with the
// changes of presence. Both must be applied before these commands.
func (l *leadership) closeGangs(presence []*logpb.PresenceChanged, commands ...*logpb.Command) error {
	var first []*logpb.Command
	markJob := func(id string) {
		if mark := l.takeLastProgress(id); mark != nil {
			first = append(first, &logpb.Command{Command: &logpb.Command_ProgressMarked{ProgressMarked: mark}})
		}
	}
	for _, cmd := range commands {
		markJob(findEndingJob(cmd))
	}
	for _, p := range presence {
		markJob(p.JobId)
		first = append(first, &logpb.Command{Command: &logpb.Command_PresenceChanged{PresenceChanged: p}})
	}
	_, err := l.c.node.ProposeAll(first...) // a refusal means that the gang has just ended
	return err
}

// findEndingJob returns the id of the job whose gang a command may end, or an empty text.
func findEndingJob(cmd *logpb.Command) string {
	switch c := cmd.Command.(type) {
	case *logpb.Command_GenerationCreated:
		return c.GenerationCreated.JobId
	case *logpb.Command_JobFinished:
		return c.JobFinished.JobId
	case *logpb.Command_JobFailed:
		return c.JobFailed.JobId
	case *logpb.Command_StatesDiffered:
		return c.StatesDiffered.JobId
	case *logpb.Command_CheckpointCommitted:
		if commit := c.CheckpointCommitted; commit.Pause || commit.Checkpoint.GetFinal() {
			return commit.JobId
		}
	}
	return ""
}

// takeLastProgress returns the entry with the newest progress of a job's gang. It returns nil if
// there is none, or if an earlier call has returned it.
func (l *leadership) takeLastProgress(id string) *logpb.ProgressMarked {
	j, t := l.c.fsm.View().Job(id), l.jobs[id]
	if j == nil || t == nil || !state.Live(j) || t.progress == t.taken || t.progress.Generation != state.Current(j).Number {
		return nil
	}
	t.taken = t.progress
	entry := l.newMark(t.progress)
	entry.Sketch = newSketch(l.readCurve(j, t.progress))
	return entry
}

func (l *leadership) newMark(p *rpcpb.Progress) *logpb.ProgressMarked {
	return &logpb.ProgressMarked{JobId: p.JobId, Mark: &logpb.Mark{
		Generation: p.Generation, Step: p.Step, Steps: p.Steps, Loss: p.Loss,
		Users: p.Users, Tokens: p.Tokens, TimeMs: p.TimeMs, TrainedMs: l.trainedMs(p.JobId),
	}}
}

// findProgress returns the newest progress of a job, or nil. It has speeds only while the gang that
// has reported it is training.
func (k *knowledge) findProgress(j *logpb.Job) *rpcpb.Progress {
	p, m := k.progress[j.Id], j.Mark
	switch {
	case m.GetGeneration() > p.GetGeneration() || state.Ended(j) && m.GetGeneration() > 0:
		return &rpcpb.Progress{
			JobId: j.Id, Generation: m.Generation, Step: m.Step, Steps: m.Steps,
			Loss: m.Loss, Users: m.Users, Tokens: m.Tokens, TimeMs: m.TimeMs,
		}
	case p == nil || state.Ended(j):
		return nil
	case state.Live(j) && p.Generation == state.Current(j).Number && !state.IsStalled(j) && k.notes[j.Id] == "":
		return p
	}
	return &rpcpb.Progress{
		JobId: j.Id, Generation: p.Generation, Step: p.Step, Steps: p.Steps,
		Loss: p.Loss, Users: p.Users, Tokens: p.Tokens, TimeMs: p.TimeMs,
	}
}
