package coordinator

import (
	"cmp"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/coordinator/schedule"
	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/proto/logpb"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// sendPending sends to every attached worker what the worker has not been told on its present
// stream. It reads only the applied state: so no decision is sent before it is committed, and a new
// leader or a new stream needs no special case.
func (l *leadership) sendPending() {
	v := l.c.fsm.View()
	for j := range v.Jobs() {
		if state.Live(j) {
			l.sendToGang(j)
		}
	}
	for id, s := range l.sessions {
		l.sendPrepare(s, v)
		w := l.workers[id]
		job := w.Holding.Job
		if job == "" {
			continue
		}
		switch j := v.Job(job); {
		case j == nil || !state.Live(j):
			s.queueMessage(&rpcpb.AttachResponse{Message: &rpcpb.AttachResponse_Release{Release: &rpcpb.Release{JobId: job}}})
			w.Holding, w.Prepared = schedule.Holding{}, ""
			l.workers[id] = w
		case w.Holding.Generation < state.Current(j).Number && !w.Holding.Left:
			// The worker trains in a gang that has been replaced without it, for instance because
			// of a network partition, or it still opens the data. It must leave before it can join
			// again.
			s.sendChange(changeKey{job, w.Holding.Generation, rpcpb.ChangeAction_CHANGE_ACTION_REGROUP})
		case w.Draining && w.Holding.Left && !w.Dismissed &&
			(w.Holding.Generation < state.Current(j).Number || l.dismissed[id]):
			s.queueMessage(&rpcpb.AttachResponse{Message: &rpcpb.AttachResponse_Release{Release: &rpcpb.Release{JobId: job}}})
			w.Dismissed = true
			l.workers[id] = w
		}
	}
}

// sendPrepare tells an idle worker to prepare for a job, or to release a job that has ended.
func (l *leadership) sendPrepare(s *session, v state.View) {
	w := l.workers[s.id]
	if w.Prepared != "" && w.Holding.Job != w.Prepared {
		if j := v.Job(w.Prepared); j == nil || !state.Live(j) {
			s.queueMessage(&rpcpb.AttachResponse{Message: &rpcpb.AttachResponse_Release{Release: &rpcpb.Release{JobId: w.Prepared}}})
			w.Prepared = ""
			l.workers[s.id] = w
		}
	}
	p, found := l.prepares[s.id]
	if !found {
		return
	}
	j := v.Job(p.Job)
	if j == nil || !state.Live(j) && !state.WaitsForPin(j) || w.Asked == j.Id {
		return
	}
	w.Asked, w.PreparedShards = j.Id, p.Shards
	l.workers[s.id] = w
	s.queueMessage(&rpcpb.AttachResponse{Message: &rpcpb.AttachResponse_Prepare{Prepare: newPreparation(j, p.Shards)}})
}

func newPreparation(j *logpb.Job, shards []int32) *rpcpb.Prepare {
	p := &rpcpb.Prepare{JobId: j.Id, Spec: j.Spec, Shards: shards}
	if state.WaitsForPin(j) {
		p.Pin, p.ResumeUrl = true, j.ResumeUrl
	}
	return p
}

func (l *leadership) sendToGang(j *logpb.Job) {
	g := state.Current(j)
	var assign *rpcpb.AttachResponse // the same for all members
	for rank, m := range g.Members {
		s, w := l.sessions[m.WorkerId], l.workers[m.WorkerId]
		if s == nil || w.Incarnation != m.Incarnation {
			continue
		}
		if w.Holding.Job != j.Id || w.Holding.Generation < g.Number {
			if assign == nil {
				assign = &rpcpb.AttachResponse{Message: &rpcpb.AttachResponse_Assign{Assign: l.newAssignment(j, g)}}
			}
			s.queueMessage(assign)
			w.Holding, w.Prepared, w.PreparedShards = schedule.Holding{Job: j.Id, Generation: g.Number, Step: -1}, j.Id, nil
			l.workers[m.WorkerId] = w
		}
		if ask, ok := l.asks[j.Id]; ok && ask.Generation == g.Number && !w.Holding.Left {
			s.sendChange(changeKey{j.Id, g.Number, changeAction(ask.Action)})
		}
		if rank == 0 {
			l.sendWriteManifest(s, j, g)
		}
	}
}

// sendChange asks the worker for a change, once per stream.
func (s *session) sendChange(k changeKey) {
	if s.asked != k {
		s.asked = k
		s.queueMessage(&rpcpb.AttachResponse{Message: &rpcpb.AttachResponse_Change{Change: &rpcpb.Change{
			JobId: k.job, Generation: k.generation, Action: k.action,
		}}})
	}
}

func changeAction(a schedule.Action) rpcpb.ChangeAction {
	switch a {
	case schedule.Pause:
		return rpcpb.ChangeAction_CHANGE_ACTION_PAUSE
	case schedule.Cancel:
		return rpcpb.ChangeAction_CHANGE_ACTION_CANCEL
	}
	return rpcpb.ChangeAction_CHANGE_ACTION_REGROUP
}

func (l *leadership) newAssignment(j *logpb.Job, g *logpb.Generation) *rpcpb.Assign {
	a := &rpcpb.Assign{
		Term: l.term, Index: g.Index, JobId: j.Id, Generation: g.Number, Spec: j.Spec,
		ResumeStep: g.ResumeStep, Holders: g.Holders, ResumeUrl: g.ResumeUrl, StoreOnly: g.StoreOnly,
		RingClear: g.RingClear, SplitSegments: g.SplitSegments,
	}
	for _, m := range g.Members {
		a.Members = append(a.Members, &rpcpb.Member{WorkerId: m.WorkerId, Address: m.Address, Shards: m.Shards})
	}
	return a
}

// sendWriteManifest tells rank 0 to write the manifest of the newest checkpoint whose parts are all
// in the store.
func (l *leadership) sendWriteManifest(s *session, j *logpb.Job, g *logpb.Generation) {
	step, files := l.gathering[j.Id].newestComplete(g)
	key := stepKey{j.Id, g.Number, step}
	if step < 0 || s.manifest == key {
		return
	}
	s.manifest = key
	slices.SortFunc(files, func(a, b *rpcpb.FileInfo) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), strings.Compare(a.Sha256, b.Sha256))
	})
	files = slices.CompactFunc(files, func(a, b *rpcpb.FileInfo) bool { return a.Name == b.Name && a.Sha256 == b.Sha256 })
	s.queueMessage(&rpcpb.AttachResponse{Message: &rpcpb.AttachResponse_WriteManifest{WriteManifest: &rpcpb.WriteManifest{
		JobId: j.Id, Generation: g.Number, Step: step, Files: files,
	}}})
}
