package worker

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/curves"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
	"github.com/ringleader-dev/ringleader/worker/engine"
	"github.com/ringleader-dev/ringleader/worker/saver"
)

// A new leader asks one member what the job's store has and the log lacks: see
// coordinator/storesearch.go. After an ordinary change of leader, it takes only a listing.

// storeSearcher answers those requests, one at a time.
type storeSearcher struct {
	as      *assignment
	ranking rankingRules
	open    storeOpener
	saver   commitAwaiter
	leader  interface {
		leaderLink
		currentHolding() *rpcpb.Holding
	}
	requests chan *rpcpb.SearchStore // capacity 1
}

// commitAwaiter is the saver, which reports its own checkpoints.
type commitAwaiter interface{ AwaitsCommit(ringleader.Step) bool }

// requestSearch queues a leader's request, in the place of one that has not begun yet.
func (s *storeSearcher) requestSearch(m *rpcpb.SearchStore) {
	select {
	case <-s.requests:
	default:
	}
	s.requests <- m // only the control loop sends
}

// serveSearches answers requests until the generation ends. It does not wait for a search then,
// because a call to a file system may never return. So a search must not use the replica.
func (s *storeSearcher) serveSearches(ctx context.Context) {
	for {
		var request *rpcpb.SearchStore
		select {
		case request = <-s.requests:
		case <-ctx.Done():
			return
		}
		search := storeSearch{
			as: s.as, store: s.as.store(s.open), saver: s.saver, request: request,
			last: ringleader.Step(max(s.as.ResumeStep, s.leader.currentHolding().GetStep())),
			heir: runstore.Heir{Spec: &s.as.spec, Origin: s.as.origin, Validates: s.ranking.model().Validates},
		}
		answered := make(chan *rpcpb.StoreSearched, 1)
		go func() { answered <- search.answer(ctx) }()
		select {
		case m := <-answered:
			s.leader.sendToLeader(&rpcpb.AttachRequest{Message: &rpcpb.AttachRequest_StoreSearched{StoreSearched: m}})
		case <-ctx.Done():
			return
		}
	}
}

// storeSearch is the work on one request. It only reads.
type storeSearch struct {
	as      *assignment
	store   saver.Store
	saver   commitAwaiter
	request *rpcpb.SearchStore
	last    ringleader.Step // that the gang has made; it will store and evaluate later ones itself
	heir    runstore.Heir
}

func (s storeSearch) answer(ctx context.Context) *rpcpb.StoreSearched {
	m := &rpcpb.StoreSearched{JobId: s.request.JobId, Generation: s.request.Generation, After: s.request.After}
	err := s.store.UseOnce(ctx, func(ctx context.Context, store checkpoints.Store) error { return s.readStore(ctx, store, m) })
	if err != nil {
		m.Error = err.Error()
		m.Denied = errors.Is(err, checkpoints.ErrDenied)
	}
	return m
}

// readStore fills in the answer.
func (s storeSearch) readStore(ctx context.Context, store checkpoints.Store, m *rpcpb.StoreSearched) error {
	own, err := listOwnCheckpoints(ctx, s.as, store, s.request.After, engine.Endless)
	if err != nil {
		return err
	}
	for _, c := range own {
		isKnown := slices.Contains(s.request.Committed, c.Step) || s.saver.AwaitsCommit(ringleader.Step(c.Step))
		if !isKnown && c.Step <= int64(s.last) && !hasRival(own, c) {
			m.Written = append(m.Written, c)
		}
	}
	lacksScores := slices.ContainsFunc(s.request.Unscored, func(step int64) bool { return s.heir.ScoresStep(ringleader.Step(step)) })
	if len(m.Written) == 0 && !lacksScores {
		return nil
	}
	run, ranking, err := s.heir.ReadOwnRun(ctx, store, s.last)
	if err != nil {
		return err
	}
	m.Metric = run.Metric
	m.Undecided = slices.DeleteFunc(run.Unscored, func(step int64) bool { return !s.heir.ScoresStep(ringleader.Step(step)) })
	for _, c := range run.Checkpoints {
		if c.Step <= s.request.After {
			m.Earlier = append(m.Earlier, c)
		}
	}
	m.Scores = s.selectScores(ranking, run.Checkpoints)
	return nil
}

// selectScores returns the scores that the log keeps: those of checkpoints, and the two extremes.
func (s storeSearch) selectScores(ranking curves.Ranking, stored []*rpcpb.CheckpointInfo) (scores []*rpcpb.Evaluation) {
	steps := slices.Clone(s.request.Unscored)
	for _, c := range stored {
		steps = append(steps, c.Step)
	}
	maps.DeleteFunc(ranking.Scores, func(step ringleader.Step, _ float64) bool { return step > s.last })
	if ranked := ranking.ListSteps(); len(ranked) > 0 {
		steps = append(steps, int64(ranked[0]), int64(ranked[len(ranked)-1]))
	}
	slices.Sort(steps)
	for _, step := range slices.Compact(steps) {
		if score, isKnown := ranking.Scores[ringleader.Step(step)]; isKnown {
			scores = append(scores, &rpcpb.Evaluation{Step: step, Score: score})
		}
	}
	return scores
}
