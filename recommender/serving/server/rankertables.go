package server

import (
	"context"
	"slices"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/spelling"
)

// A ranker knows more users and items than the retriever, see dataset.RankerTables. They are
// numbered after the data set's. A server with a ranker therefore checks each request against the
// ranker's tables, and then hides the additional items from the retriever.

// useRankerTables adds the users and the items that only a ranker knows.
func (c *catalogue) useRankerTables(ctx context.Context) error {
	if !c.data.HasRankerTables() {
		return nil
	}
	rankers := c.data.ForRanker()
	if err := rankers.LoadAll(ctx); err != nil {
		return err
	}
	c.users = rankers
	meta := rankers.Meta()
	if c.asOfMS == c.meta.LastMS { // the last actions may all be on the additional items
		c.asOfMS = meta.LastMS
	}
	for i := c.meta.Items; i < meta.Items; i++ {
		id, _, _ := rankers.Item(i)
		c.items[id] = int32(i)
		c.itemSpelling.Add(id)
	}
	for u := c.meta.Users; u < meta.Users; u++ {
		c.userSpelling.Add(rankers.User(u).ID)
	}
	retired := map[string]bool{}
	for id := range c.data.Listing().RetiredOutsideMS {
		retired[spelling.Canonical(id)] = true
	}
	for i := c.meta.Items; i < meta.Items && len(retired) > 0; i++ {
		if retired[spelling.Canonical(c.itemID(int32(i)))] {
			c.retiredOutside.Add(int32(i))
		}
	}
	return nil
}

func (c *catalogue) isRetired(item int32) bool {
	return c.data.Retired(item) || c.retiredOutside.Has(item)
}

// hideFromRetriever removes the items that only the ranker knows from all that the retriever reads
// of a query. Those that the query allows skip the retriever.
func (c *catalogue) hideFromRetriever(q *query) {
	if !c.retrieves || !c.ranks {
		return
	}
	for _, found := range q.listCandidates() {
		if c.isAdditional(found.index) && (q.candidates || len(q.unretrieved) < candidatesToRank) {
			q.unretrieved = append(q.unretrieved, found)
		}
	}
	q.allowed = slices.DeleteFunc(q.allowed, c.isAdditional)
	q.hidden = slices.DeleteFunc(q.hidden, c.isAdditional)
	q.history = c.dropAdditional(q.history)
}

// dropAdditional returns a history without the actions on items that only the ranker knows.
func (c *catalogue) dropAdditional(h dataset.Sequence) dataset.Sequence {
	if !slices.ContainsFunc(h.Item, c.isAdditional) {
		return h
	}
	var known []int
	for i, item := range h.Item {
		if !c.isAdditional(item) {
			known = append(known, i)
		}
	}
	return pickActions(h, known)
}

func (c *catalogue) isAdditional(item int32) bool {
	return int(item) >= c.meta.Items || isStranger(item)
}

// pickActions returns some actions of a user, in the given order.
func pickActions(s dataset.Sequence, order []int) dataset.Sequence {
	s.Item, s.TimeMS, s.Action = pick(s.Item, order), pick(s.TimeMS, order), pick(s.Action, order)
	s.Surface, s.Duration = pick(s.Surface, order), pick(s.Duration, order)
	return s
}
