package coordinator

import (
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
	live := make(map[string]uint64, v.JobCount()) // by live job: its generation
	for j := range v.Jobs() {
		if state.Live(j) {
			live[j.Id] = state.Current(j).Number
			l.sendToGang(j)
		}
	}
	for id, w := range l.workers {
		if w.Attached {
			l.sendReleases(id, &w, live)
		}
	}
	for id, p := range l.prepares {
		l.sendPrepare(id, v.Job(p.Job), p.Shards)
	}
}

// sendReleases tells an attached worker to give up jobs and gangs that no longer need it.
func (l *leadership) sendReleases(id string, w *schedule.Worker, live map[string]uint64) {
	release := func(job string) {
		l.workers[id] = *w
		l.sessions[id].queueMessage(&rpcpb.AttachResponse{
			Message: &rpcpb.AttachResponse_Release{Release: &rpcpb.Release{JobId: job}},
		})
	}
	if job := w.Asked; job != "" && job != w.Holding.Job {
		if j := l.c.fsm.View().Job(job); j == nil || state.Ended(j) {
			// The worker ends the preparation, such as a build, without an answer. As in
			// onPrepared, it has dropped any other job.
			if w.Asked, w.Prepared = "", ""; w.Holding.Left {
				w.Holding = schedule.Holding{}
			}
			release(job)
		}
	}
	h := w.Holding
	if job := w.Prepared; job != "" && job != h.Job && live[job] == 0 {
		w.Prepared = ""
		release(job)
	}
	if h.Job == "" {
		return
	}
	switch current := live[h.Job]; {
	case current == 0:
		w.Holding, w.Prepared = schedule.Holding{}, ""
		release(h.Job)
	case h.Generation < current && !h.Left:
		// The worker trains in a gang that has been replaced without it, for instance because of a
		// network partition, or it still opens the data. It must leave before it can join again.
		l.sessions[id].sendChange(changeKey{h.Job, h.Generation, rpcpb.ChangeAction_CHANGE_ACTION_REGROUP})
	case w.Draining && h.Left && !w.Dismissed && (h.Generation < current || l.dismissed[id]):
		w.Dismissed = true
		release(h.Job)
	}
}

// sendPrepare tells an idle worker to prepare for some shards of a job.
func (l *leadership) sendPrepare(id string, j *logpb.Job, shards []int32) {
	s, w := l.sessions[id], l.workers[id]
	if s == nil || j == nil || state.Ended(j) || w.Asked == j.Id {
		return
	}
	w.Asked, w.PreparedShards = j.Id, shards
	l.workers[id] = w
	s.queueMessage(&rpcpb.AttachResponse{Message: &rpcpb.AttachResponse_Prepare{Prepare: l.newPreparation(j, shards, w.ChoosesStart)}})
}

func (l *leadership) newPreparation(j *logpb.Job, shards []int32, choosesStart bool) *rpcpb.Prepare {
	p := &rpcpb.Prepare{JobId: j.Id, Spec: describeForWorkers(j), Shards: shards, Clearance: l.newClearance(j), Secrets: l.c.packSecrets(j)}
	p.HostProbe = j.Demand.GetHostProbe()
	p.StoredFiles = describeStoredFiles(j)
	if state.WaitsForPin(j) {
		askToPin(l.c.fsm.View(), j, p)
	} else if state.AwaitsStart(j) && choosesStart {
		p.Start, p.ResumeUrl, p.ResumeStep, p.Fork = newStartRequest(j), j.ResumeUrl, j.ResumeStep, j.Demand.Fork
	}
	return p
}

func (l *leadership) sendToGang(j *logpb.Job) {
	g, ask := state.Current(j), l.asks[j.Id]
	var assign *rpcpb.AttachResponse // the same for all members
	for _, m := range g.Members {
		w := l.workers[m.WorkerId]
		if !w.Attached || w.Incarnation != m.Incarnation {
			continue
		}
		if w.Holding.Job != j.Id || w.Holding.Generation < g.Number {
			if assign == nil {
				assign = &rpcpb.AttachResponse{Message: &rpcpb.AttachResponse_Assign{Assign: l.newAssignment(j, g)}}
			}
			l.sessions[m.WorkerId].queueMessage(assign)
			w.Holding, w.Prepared, w.PreparedShards = schedule.Holding{Job: j.Id, Generation: g.Number, Step: -1}, j.Id, nil
			if w.Asked != j.Id {
				w.Asked = "" // the worker drops that preparation without an answer
			}
			l.workers[m.WorkerId] = w
		}
		if ask.Generation == g.Number && !w.Holding.Left {
			l.sessions[m.WorkerId].sendChange(changeKey{j.Id, g.Number, changeAction(ask.Action)})
		}
	}
	if l.trackJob(j.Id).parts != nil {
		l.sendWriteManifest(j, g)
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
		Term: l.term, Index: g.Index, JobId: j.Id, Generation: g.Number, Spec: describeForWorkers(j),
		ResumeStep: g.ResumeStep, Holders: g.Holders, ResumeUrl: g.ResumeUrl, StoreOnly: g.StoreOnly,
		RingClear: g.RingClear, Clearance: l.newClearance(j), Discards: g.Discards,
		Fork: state.AwaitsFork(j) && len(g.Holders) == 0, Secrets: l.c.packSecrets(j), Restored: j.Restored,
		InheritUrl: state.FindInheritURL(j), Unevaluated: findUnevaluated(j), Unscored: listUnscored(j), SeekAfter: l.findSeekAfter(j),
		Origin: findOrigin(j), RingGrpc: g.RingGrpc, CreatedMs: g.CreatedMs, Owner: j.Owner, HostProbe: j.Demand.GetHostProbe(),
		StoredFiles: describeStoredFiles(j), MayObject: j.Demand.GetMayObject(),
	}
	for _, m := range g.Members {
		a.Members = append(a.Members, &rpcpb.Member{WorkerId: m.WorkerId, Address: m.Address, Shards: m.Shards})
	}
	return a
}

// sendDismissals tells idle workers to exit, now that the log has removed them. A worker that
// misses the message registers again on its next stream.
func (l *leadership) sendDismissals(idle []string) {
	for _, id := range idle {
		if s := l.sessions[id]; s != nil && l.isGone(id) {
			l.c.cfg.Log.Info("dismissed an idle worker", "worker", id)
			s.queueMessage(&rpcpb.AttachResponse{Message: &rpcpb.AttachResponse_Dismiss{Dismiss: &rpcpb.Dismiss{}}})
			delete(l.sessions, id)
			delete(l.workers, id)
			delete(l.idleSince, id)
			l.attachedChanged = true
		}
	}
}
