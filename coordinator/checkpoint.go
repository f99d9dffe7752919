package coordinator

import (
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/internal/history"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/logpb"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// partsOfGeneration collects which members of a generation have written their parts of a
// checkpoint.
type partsOfGeneration struct {
	generation     uint64
	steps          map[int64]map[string]*rpcpb.PartsWritten // by step, then worker
	contradictions int                                      // since the last commit
	evaluated      map[int64]bool                           // steps whose evaluation has ended
	// directories of earlier submissions that rank 0 deletes
	outdated map[string]bool
}

// maxStepsInFlight bounds the unfinished checkpoints of a job. A member writes one at a time, and
// members are at most one checkpoint apart.
const maxStepsInFlight = 4

func (l *leadership) partsOf(j *logpb.Job) *partsOfGeneration {
	g := l.gathering[j.Id]
	if now := state.Current(j).Number; g == nil || g.generation != now {
		g = &partsOfGeneration{
			generation: now, steps: map[int64]map[string]*rpcpb.PartsWritten{}, evaluated: map[int64]bool{},
			outdated: map[string]bool{},
		}
		l.gathering[j.Id] = g
	}
	return g
}

func (g *partsOfGeneration) addParts(worker string, m *rpcpb.PartsWritten) {
	if g.steps[m.Step] == nil {
		g.steps[m.Step] = map[string]*rpcpb.PartsWritten{}
	}
	g.steps[m.Step][worker] = m
	for len(g.steps) > maxStepsInFlight {
		delete(g.steps, slices.Min(slices.Collect(maps.Keys(g.steps))))
	}
}

// forgetUpTo drops the parts of all steps up to this one.
func (g *partsOfGeneration) forgetUpTo(step int64) {
	maps.DeleteFunc(g.steps, func(s int64, _ map[string]*rpcpb.PartsWritten) bool { return s <= step })
}

// newestComplete returns the newest step for which every member has written its parts, and all
// files of that step. Without such a step it returns -1.
func (g *partsOfGeneration) newestComplete(gen *logpb.Generation) (step int64, files []*rpcpb.FileInfo) {
	step = -1
	if g == nil || g.generation != gen.Number {
		return step, nil
	}
	for s, parts := range g.steps {
		if s > step && len(parts) == len(gen.Members) {
			step = s
		}
	}
	for _, m := range gen.Members {
		files = append(files, g.steps[step][m.WorkerId].GetFiles()...)
	}
	return step, files
}

// onParts records that a member has written its parts, unless the members contradict each other.
func (l *leadership) onParts(sess *session, m *rpcpb.PartsWritten) error {
	j := l.jobOfMember(m.JobId, m.Generation, sess.id)
	if j != nil {
		if err := l.onRepeatedEvaluation(j, m.Step, m.Evaluated); err != nil {
			return err
		}
	}
	c := l.committedCheckpoint(m.JobId, m.Step)
	if c != nil && c.StateDigest == m.StateDigest && (c.Final || !m.Final) {
		// The answer to the first report was lost, or the gang has evaluated the step since.
		sess.queueMessage(newCommitted(m.JobId, c, nil, nil))
		return nil
	}
	if j == nil {
		return nil
	}
	g := l.partsOf(j)
	for other, o := range g.steps[m.Step] {
		if o.StateDigest != m.StateDigest {
			return l.onContradiction(j, m, fmt.Sprintf("two states at step %d: worker %s has %s, worker %s has %s",
				m.Step, other, o.StateDigest, sess.id, m.StateDigest))
		}
	}
	g.addParts(sess.id, m)
	if m.Final {
		return l.markFinishing(j)
	}
	return nil
}

// maxContradictions is the number of contradictions without a commit between them after which a job
// fails.
const maxContradictions = 3

// onContradiction drops a checkpoint for which two reports name different states. The members have
// compared their states before, so one of the reports is false, and costs only this checkpoint. If
// the job needs the checkpoint, the members report their parts again.
func (l *leadership) onContradiction(j *logpb.Job, m *rpcpb.PartsWritten, text string) error {
	g := l.partsOf(j)
	if g.contradictions++; g.contradictions >= maxContradictions {
		return l.failJob(j.Id, m.Generation, history.Failed(text))
	}
	l.abandonCheckpoint(j, m.Step, text)
	return l.noteOnce(j.Id, history.CheckpointDropped(m.Step, text))
}

// abandonCheckpoint forgets the parts of a checkpoint, and tells the members.
func (l *leadership) abandonCheckpoint(j *logpb.Job, step int64, reason string) {
	delete(l.partsOf(j).steps, step)
	m := &rpcpb.CheckpointAbandoned{
		JobId: j.Id, Generation: state.Current(j).Number, Step: step, Error: state.BoundText(reason),
	}
	l.sendToMembers(j, &rpcpb.AttachResponse{
		Message: &rpcpb.AttachResponse_CheckpointAbandoned{CheckpointAbandoned: m},
	})
}

// sendToMembers queues a message for the attached members of a job's gang.
func (l *leadership) sendToMembers(j *logpb.Job, m *rpcpb.AttachResponse) {
	for _, member := range state.Current(j).Members {
		if s := l.sessions[member.WorkerId]; s != nil {
			s.queueMessage(m)
		}
	}
}

// committedCheckpoint returns the committed checkpoint of the step if it has not been refused, or
// nil.
func (l *leadership) committedCheckpoint(job string, step int64) *logpb.Checkpoint {
	for _, c := range l.c.fsm.View().Job(job).GetCheckpoints() {
		if c.Step == step && c.Refused == "" {
			return c
		}
	}
	return nil
}

// onManifest commits a checkpoint whose parts and manifest are all in the store.
func (l *leadership) onManifest(sess *session, m *rpcpb.ManifestWritten) error {
	j := l.jobOfMember(m.JobId, m.Generation, sess.id)
	if j == nil || m.Checkpoint == nil || state.RankIn(state.Current(j), sess.id) != 0 {
		return nil
	}
	g, cp := l.partsOf(j), m.Checkpoint
	parts := g.steps[cp.Step]
	mine := parts[sess.id]
	if len(parts) != len(state.Current(j).Members) {
		// parts are still missing, for instance after a change of leader; rank 0 is asked again
		// later
		sess.manifest = stepKey{}
		return nil
	}
	if mine.StateDigest != cp.StateDigest {
		sess.manifest = stepKey{}
		return l.onContradiction(j, mine, fmt.Sprintf("two states at step %d: "+
			"worker %s has written files of %s and a manifest of %s",
			cp.Step, sess.id, mine.StateDigest, cp.StateDigest))
	}
	if err := l.onRepeatedEvaluation(j, cp.Step, m.Evaluated); err != nil {
		return err
	}
	// A job that fails by its evaluation has no final checkpoint, so a retry evaluates again.
	why := state.BoundText(m.Evaluated.GetError())
	fails := mine.Final && why != "" && requiresEvaluation(j)
	committed := &logpb.CheckpointCommitted{
		JobId: j.Id, Pause: mine.Pause, InUse: l.listInUse(j),
		Stopped: state.BoundText(m.Stopped), EvaluationError: why,
		Checkpoint: &logpb.Checkpoint{
			Step: cp.Step, Directory: cp.Directory, StateDigest: cp.StateDigest, ManifestSha256: cp.ManifestSha256,
			Generation: m.Generation, Final: mine.Final && !fails, Nan: m.Nan != "",
		},
	}
	committed.Evaluating = l.listSpared(j, committed.Checkpoint)
	addInheritance(committed, j, m.Inheritance)
	if m.Nan != "" && !state.NewestCheckpoint(j).GetNan() {
		if err := l.noteOnce(j.Id, history.OptimizerHasNaN(cp.Step, state.BoundText(m.Nan), findLastSound(j).GetStep())); err != nil {
			return err
		}
	}
	r, refused, err := l.proposeCommand(&logpb.Command{
		Command: &logpb.Command_CheckpointCommitted{CheckpointCommitted: committed},
	})
	if err != nil {
		return err
	}
	g.forgetUpTo(cp.Step)
	if errors.Is(refused, state.ErrConflict) {
		return l.failJob(j.Id, m.Generation, history.Failed(refused.Error()))
	}
	if refused != nil {
		return l.noteOnce(j.Id, history.CheckpointNotCommitted(cp.Step, refused))
	}
	g.contradictions = 0
	if fails {
		return l.failJob(j.Id, m.Generation, history.FailedEvaluation(cp.Step, why))
	}
	if c := l.committedCheckpoint(j.Id, cp.Step); c != nil {
		l.sendToMembers(j, newCommitted(j.Id, c, l.listDeletable(r.Job, r.Retire), findUnevaluated(r.Job)))
	}
	return nil
}

func requiresEvaluation(j *logpb.Job) bool {
	spec, err := job.FromCanonical(j.Spec)
	return err == nil && spec.How.Evaluate.Required
}

func newCommitted(job string, c *logpb.Checkpoint, retire []string, unevaluated *rpcpb.CheckpointInfo) *rpcpb.AttachResponse {
	return &rpcpb.AttachResponse{Message: &rpcpb.AttachResponse_Committed{Committed: &rpcpb.Committed{
		JobId: job, Step: c.Step, Final: c.Final, Retire: retire, Unevaluated: unevaluated,
	}}}
}

// onCheckpointFailed skips a checkpoint that a member could not write. Training continues. A
// checkpoint for which the gang waits is not skipped: the worker tries again.
func (l *leadership) onCheckpointFailed(sess *session, m *rpcpb.CheckpointFailed) error {
	j := l.jobOfMember(m.JobId, m.Generation, sess.id)
	if j == nil {
		return nil
	}
	if _, known := l.unstored[j.Id]; !known && (m.Final || j.Wish == logpb.JobAction_JOB_ACTION_PAUSE) {
		l.unstored[j.Id] = l.c.cfg.Now()
	}
	if m.Final {
		if err := l.markFinishing(j); err != nil {
			return err
		}
		return l.noteOnce(j.Id, history.FinalUnstored(m.Step, sess.id, m.Error))
	}
	if !m.Awaited {
		l.abandonCheckpoint(j, m.Step, m.Error)
	}
	switch {
	case j.Wish == logpb.JobAction_JOB_ACTION_PAUSE:
		return l.noteOnce(j.Id, history.PauseUnstored(m.Step, sess.id, m.Error))
	case m.Awaited:
		return l.noteOnce(j.Id, history.CheckpointAwaited(m.Step, sess.id, m.Error))
	}
	return l.noteOnce(j.Id, history.CheckpointSkipped(m.Step, sess.id, m.Error))
}

// onRepeatedEvaluation records the evaluation that comes with a report about the checkpoint of a
// step, if its own message was lost. e may be nil.
func (l *leadership) onRepeatedEvaluation(j *logpb.Job, step int64, e *rpcpb.Evaluated) error {
	if e == nil || e.JobId != j.Id || e.Step != step || l.partsOf(j).evaluated[step] {
		return nil
	}
	if e.Generation != state.Current(j).Number && hasEvaluation(j, step) {
		return nil
	}
	return l.onEvaluated(j, e)
}

// logMetric returns a metric as the log has it, or nil if it has no name.
func logMetric(m *rpcpb.Metric) *logpb.Metric {
	if m.GetName() == "" {
		return nil
	}
	return &logpb.Metric{Name: state.BoundText(m.Name), Lowest: m.Lowest, Guessed: m.Guessed}
}

// onEvaluated records the score, which retention uses to choose the checkpoints to keep.
func (l *leadership) onEvaluated(j *logpb.Job, m *rpcpb.Evaluated) error {
	l.partsOf(j).evaluated[m.Step] = true
	var metric *logpb.Metric
	// A coordinator of an earlier version would ignore the metric, and keep other checkpoints.
	if l.c.fsm.View().HasUpkeep() {
		metric = logMetric(m.Metric)
	}
	text, scored := m.Text, m.Score != nil
	if metric != nil && j.Metric != nil && metric.Name != j.Metric.Name {
		text, scored = text+"; no score: the job's metric is "+j.Metric.Name+", which is not the first number", false
	}
	line := history.Evaluation(m.Step, state.BoundText(text))
	if !scored {
		return l.noteOnce(m.JobId, line)
	}
	return l.recordCommand(&logpb.Command{Command: &logpb.Command_JobEvaluated{JobEvaluated: &logpb.JobEvaluated{
		JobId: m.JobId, Step: m.Step, Text: state.BoundText(line.Text), Score: *m.Score, Detail: line.ToLog(), Metric: metric,
		Extreme: true,
	}}})
}

// onCheckpointUnusable marks a checkpoint that does not load, so that the next generation resumes
// from an older checkpoint. If the job was submitted to resume from there, the job fails.
func (l *leadership) onCheckpointUnusable(sess *session, m *rpcpb.CheckpointUnusable) error {
	j := l.jobOfMember(m.JobId, m.Generation, sess.id)
	if j == nil || state.Current(j).ResumeUrl != m.ResumeUrl {
		return nil
	}
	dir := path.Base(strings.TrimRight(m.ResumeUrl, "/"))
	ours := slices.ContainsFunc(j.Checkpoints, func(c *logpb.Checkpoint) bool {
		return state.CheckpointURL(j, c) == m.ResumeUrl
	})
	if !ours {
		return l.failJob(j.Id, m.Generation, history.FailedToResume(sess.id, m.ResumeUrl, m.Error))
	}
	refused := &logpb.CheckpointRefused{
		JobId: j.Id, Generation: m.Generation, Directory: dir,
		Error: state.BoundText(history.OfWorker(sess.id, m.Error)),
	}
	return l.recordCommand(&logpb.Command{Command: &logpb.Command_CheckpointRefused{CheckpointRefused: refused}})
}
