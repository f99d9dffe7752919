package coordinator

import (
	"errors"
	"fmt"

	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/internal/history"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/logpb"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// judgePin returns why a worker's answer does not complete a job, or an empty text.
func judgePin(j *logpb.Job, m *rpcpb.Prepared) string {
	switch {
	case m.Error != "" && j.Demand.Fork && !m.Fork:
		return "it is of an earlier version, which cannot open a fork: " + m.Error
	case m.Error == "" && m.DataDigest == "":
		return "it did not report the digest of the data"
	}
	return m.Error
}

// onPinned completes a job with what a worker has read: the digest of the data, and the checkpoint
// to resume from.
func (l *leadership) onPinned(sess *session, m *rpcpb.Prepared) error {
	j := l.c.fsm.View().Job(m.JobId)
	if j == nil || !state.WaitsForPin(j) {
		return nil
	}
	pinned, err := completeJob(j, m)
	if err != nil {
		return l.failJob(j.Id, 0, history.Failed(err.Error()))
	}
	pinned.WorkerId = sess.id
	_, refused, err := l.proposeCommand(&logpb.Command{Command: &logpb.Command_DataPinned{DataPinned: pinned}})
	if err != nil || refused == nil {
		return err
	}
	if errors.Is(refused, state.ErrStale) {
		return l.onPinned(sess, m) // a person has changed the job in this moment
	}
	return l.failJob(j.Id, 0, history.Failed(refused.Error()))
}

func completeJob(j *logpb.Job, m *rpcpb.Prepared) (*logpb.DataPinned, error) {
	spec, err := job.FromCanonical(state.CurrentSpec(j))
	if err != nil {
		return nil, err
	}
	spec.What.DataDigest = m.DataDigest
	spec.What.Start = job.Start{From: m.StartFrom, State: m.StartState}
	if p := &spec.What.Program; spec.What.HasProgram() {
		p.Examples, p.Numerics, p.Shuffle, p.DataSample = int(m.Examples), m.Numerics, m.Shuffle, m.DataSample
		p.Files, p.Packages = m.Files, m.Packages
	}
	text, err := job.Canonical(spec)
	if err != nil {
		return nil, err
	}
	if spec, err = readSpec(text, false); err != nil {
		return nil, fmt.Errorf("complete the job: %w", err)
	}
	demand := demandOf(&spec)
	demand.StorePlace = j.Demand.StorePlace
	return &logpb.DataPinned{
		JobId: j.Id, Spec: text, Demand: demand, ResumeUrl: m.ResumeUrl, ResumeStep: m.ResumeStep, Changes: j.Changes,
	}, nil
}
