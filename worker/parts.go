package worker

import (
	"context"
	"encoding/json"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
	"github.com/ringleader-dev/ringleader/worker/saver"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// This file builds the parts of a generation, each at the stage from which on it can work. No part
// knows the generation or the agent: its fields are all that it uses.

func newGeneration(ctx context.Context, a *agent, m *rpcpb.Assign, rank ringleader.Rank) *generation {
	cfg := &a.cfg
	as := readAssignment(m, rank, cfg.Device.Class())
	g := &generation{agent: a, as: as, control: newControl(ctx)}
	lifetime := g.control.ctx
	g.end = &jobEnd{stopAt: ringleader.Step(as.spec.How.StopAt)}
	g.ranking = rankingRules{
		spec:      &as.spec,
		model:     func() training.Model { return g.replica.source.Model() },
		finalStep: func() ringleader.Step { return g.replica.LastStep(0) },
	}
	g.waits = &waits{as: as, leader: a}
	g.links = &ringLinks{as: as, lifetime: lifetime, cfg: cfg, leader: a, peers: a.peers, listener: a.links}
	g.curves = &curveWriter{as: as, recorder: &a.curves, stores: a.stores, log: cfg.Log}
	g.reports = &evaluationReporter{as: as, lifetime: lifetime, ranking: g.ranking, leader: a, curves: &a.curves, scores: g.curves}
	g.evaluator = &evaluator{as: as, control: g.control, ranking: g.ranking, end: g.end, open: cfg.OpenStore, reports: g.reports}
	g.evaluator.offerUnevaluated(as.Unevaluated)
	g.evaluator.offerUnevaluated(as.Unscored...)
	g.inheritance = &inheritance{
		url: as.InheritUrl, spec: &as.spec, rules: g.ranking, origin: as.origin, record: g.curves.storeScores, open: cfg.OpenStore,
	}
	g.records = &checkpointRecords{as: as, cfg: cfg, end: g.end, inheritance: g.inheritance, curves: g.curves, reports: g.reports}
	g.saver = g.newSaver(lifetime, g)
	g.evaluator.saver = g.saver
	g.searcher = &storeSearcher{
		as: as, ranking: g.ranking, open: cfg.OpenStore, saver: g.saver, leader: a, requests: make(chan *rpcpb.SearchStore, 1),
	}
	return g
}

// adoptReplica gives the open replica to the parts that were built before it.
func (g *generation) adoptReplica(r *replica) {
	r.run.Store(int64(g.as.runNumber()))
	r.objects.Store(g.as.origin != nil && g.as.origin.Objects)
	g.replica = r
	g.end.replica = r
	g.reports.replica = r
	g.evaluator.replica = r
	g.records.replica = r
	g.inheritance.note = r.note
}

func (g *generation) newSaver(ctx context.Context, gang saver.Gang) *saver.Saver {
	a, as := g.agent, g.as
	return saver.New(ctx, saver.Config{
		Gang: gang, Job: as.JobId, Generation: as.Generation, Rank: int(as.rank), Size: as.size, Spec: as.Spec,
		Store: as.store(a.stores.openerFor(as.JobId)), Complete: g.records.completeStore,
		Manifest: checkpoints.Manifest{
			Numerics: as.class, Gathered: as.spec.What.Gathers(),
			Volatile: checkpoints.Volatile{
				Host: a.cfg.Host, Generation: ringleader.Generation(as.Generation), Program: a.cfg.Program},
		},
		Annotate:   g.records.annotateCheckpoint,
		Retire:     newRetire(as.origin, a.cfg.Log.With("job", as.JobId)),
		Inputs:     func() json.RawMessage { return g.replica.source.Model().Inputs },
		Libraries:  g.records.listLibraries,
		AddResults: g.records.addResults, Missed: g.records.noteUnshared,
		Evaluated: g.reports.findReport, Asked: g.reports.recordScores, Ranked: g.evaluator.offerRanked,
		Cleaner: a.cleaner, Log: a.cfg.Log, Observer: savedMetrics{a.cfg.Metrics},
		LacksLeader: a.lacksLeader, IsLeaving: a.draining.Load,
	})
}

func (g *generation) newHostChecker() *hostChecker {
	return &hostChecker{as: g.as, replica: g.replica, left: &g.agent.otherHost}
}

func (g *generation) newStateSource() *stateSource {
	a, as, r := g.agent, g.as, g.replica
	return &stateSource{
		as: as, replica: r,
		holders:    &stateFetcher{as: as, replica: r, peers: a.peers, heartbeat: &a.heartbeat},
		checkpoint: &checkpointLoader{as: as, replica: r, open: a.cfg.OpenStore, leader: a, log: a.cfg.Log, hosts: g.newHostChecker()},
		end:        g.end, open: a.cfg.OpenStore, stores: a.stores, records: g.records, leader: a, log: a.cfg.Log,
	}
}

// newTrainer builds the parts that need the ring.
func (g *generation) newTrainer(group *allreduce.Group) *trainer {
	a, as, r := g.agent, g.as, g.replica
	t := &trainer{
		as: as, control: g.control, replica: r, group: group, end: g.end, ranking: g.ranking,
		saver: g.saver, records: g.records, evaluator: g.evaluator, reports: g.reports,
		curves: g.curves, links: g.links, observer: a.cfg.Observer, metrics: a.cfg.Metrics, log: a.cfg.Log,
	}
	t.rounds = &rounds{group: group, flags: g.control, waits: g.waits, heartbeat: &a.heartbeat}
	t.states = &comparer{as: as, replica: r, group: group, end: g.end, stage: &g.control.stage}
	t.spotChecks = &spotChecker{as: as, replica: r, group: group, end: g.end, states: t.states, stores: a.stores, leader: a}
	t.verifier = &verifier{as: as, replica: r, group: group, judge: t.spotChecks}
	t.commits = &committer{
		as: as, lifetime: g.control.ctx, background: &g.background, replica: r, saver: g.saver, storing: &g.inheritance.storing,
		ranking: g.ranking, end: g.end, states: t.states, gang: t.rounds, waits: g.waits, evaluations: g.evaluator, metrics: a.cfg.Metrics,
	}
	t.progress = &progressReporter{as: as, replica: r, end: g.end, curves: &a.curves, open: a.cfg.OpenStore, leader: a}
	return t
}

func (g *generation) newEnding() *ending {
	return &ending{as: g.as, control: g.control, replica: g.replica, cfg: &g.agent.cfg}
}
