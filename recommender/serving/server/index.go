package server

import (
	"context"
	"fmt"
	"log/slog"
	"slices"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/recommender/scoring"
)

const (
	// tunedRecall is what the index must reach on the users that choose the number of lists. Others
	// then measure it.
	tunedRecall = .99
	trialUsers  = 128 // for each of the two
	trialCount  = 10
	fewestLists = 4
)

// trial is a request of one of the data set's users, with its exact answer.
type trial struct {
	query *query
	user  []float32
	exact []Recommendation
}

// tuneIndex chooses how many lists a request searches, and logs the recall with that number.
func (w *worker) tuneIndex(ctx context.Context, log *slog.Logger) error {
	all := w.search.Lists()
	trials, err := w.listTrials(ctx)
	if err != nil {
		return err
	}
	if all == 0 || len(trials) < 2 {
		log.Info("the search stays exact: too few items or users for an index", "items", w.meta.Items)
		return nil
	}
	tuning, measuring, lists := trials[:len(trials)/2], trials[len(trials)/2:], fewestLists
	for ; lists < all; lists += lists / 2 {
		if recall, err := w.measureRecall(tuning, lists); err != nil {
			return err
		} else if recall >= tunedRecall {
			break
		}
	}
	w.retriever.lists = min(lists, all)
	recall, err := w.measureRecall(measuring, lists)
	if err == nil {
		log.Info("index", "recall", fmt.Sprintf("%.3f", recall), "users", len(measuring), "searched", w.retriever.lists, "lists", all)
	}
	return err
}

// listTrials takes the first users with actions, since their order is random. Every other one skips
// the seen items.
func (w *worker) listTrials(ctx context.Context) (trials []trial, _ error) {
	for u := 0; u < w.meta.Users && len(trials) < 2*trialUsers && w.search.Lists() > 0 && ctx.Err() == nil; u++ {
		q := &query{history: w.readUser(u), count: trialCount, newOnly: len(trials)%2 == 0}
		if len(q.history.Item) == 0 {
			continue
		} else if q.newOnly {
			q.hidden = q.history.Item
		}
		users, err := w.embedUsers([]dataset.Sequence{q.history})
		if err != nil {
			return nil, err
		}
		t := trial{query: q, user: users[0]}
		if t.exact, err = w.answerTrial(t, 0); err != nil {
			return nil, err
		}
		trials = append(trials, t)
	}
	return trials, ctx.Err()
}

func (w *worker) answerTrial(t trial, lists int) ([]Recommendation, error) {
	found, err := w.search.Find([]scoring.Query{w.makeQuery(t.query, t.user, lists)})
	if err != nil {
		return nil, err
	}
	return w.selectItems(t.query, found[0]), nil
}

// measureRecall returns the share of the exact answers' items that a search of some lists finds.
func (w *worker) measureRecall(trials []trial, lists int) (float64, error) {
	found, all := 0, 0
	for _, t := range trials {
		answer, err := w.answerTrial(t, lists)
		if err != nil {
			return 0, err
		}
		for _, want := range t.exact {
			if all++; slices.ContainsFunc(answer, func(r Recommendation) bool { return r.index == want.index }) {
				found++
			}
		}
	}
	return float64(found) / float64(max(1, all)), nil
}
