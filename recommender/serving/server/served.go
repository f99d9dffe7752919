package server

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/impressions"
	"github.com/ringleader-dev/ringleader/dataset/served"
	"github.com/ringleader-dev/ringleader/recommender/serving/server/internal/recent"
)

// readCatalogueValues reads the features that the served log and the rules take from the catalogue.
func (c *catalogue) readCatalogueValues(ctx context.Context, stored *dataset.Dataset) error {
	if stored.Meta().Ranking == nil {
		return nil
	}
	log, err := impressions.Open(ctx, stored)
	if err != nil {
		return err
	}
	c.values, err = log.ReadCatalogueValues(ctx, c.listAllIDs())
	return errors.Join(err, log.Close())
}

// checkShown checks what the served log needs of a client's request.
func (s *server) checkShown(r *Request) error {
	switch {
	case len(r.Request) > maxID:
		return badRequest("request is %.40q: want an id of at most %d bytes", r.Request, maxID)
	case s.Served != nil && len(r.Candidates) > 0 && r.Count == 0:
		return badRequest("count is missing: want the number of the candidates that will be shown, because the server logs the items of its answers as seen")
	}
	return nil
}

// logPage logs a successful answer.
func (s *server) logPage(answer *Response) {
	p := answer.page
	if p == nil {
		return
	}
	if p.Shares != "" && len(p.Items) > 0 {
		p.FailedRequests = s.failures.findCounter(p.Experiment, p.Arm).Swap(0)
	}
	s.Served.AddPage(p)
}

// failures has a counter for each arm of each experiment.
type failures struct{ counters sync.Map }

func (f *failures) findCounter(experiment, arm string) *atomic.Int64 {
	counter, _ := f.counters.LoadOrStore([2]string{experiment, arm}, new(atomic.Int64))
	return counter.(*atomic.Int64)
}

// countFailure counts a request that the server has failed, for the next page of its arm. The
// report of the experiment can then tell whether one arm is answered less often.
func (s *server) countFailure(r *Request, err error) {
	refused, isRefused := errors.AsType[*refusal](err)
	_, isOfArm := errors.AsType[armRefusal](err)
	isClients := isRefused && !isOfArm && (refused.status == http.StatusBadRequest || refused.status == http.StatusNotFound)
	if d := s.pool.Load().experiment; d != nil && r.Arm == "" && strings.TrimSpace(r.User) != "" && !isClients {
		s.failures.findCounter(d.Name, d.Arms[d.Assign(r.User)].Name).Add(1)
	}
}

// describePage returns what the served log keeps of an answer, or nil for a user who is gone.
func (w *worker) describePage(t *task, answer *Response) *served.Page {
	q, r := t.query, t.request
	if r.User != "" && w.isGone(r.User) {
		return nil
	}
	p := &served.Page{
		Request: q.id, Placings: q.listPlacings(),
		User: w.spellUser(r.User), TimeMS: cmp.Or(r.TimeMS, t.recalled.nowMS), Surface: r.Surface,
		Experiment: answer.Experiment, Arm: answer.Arm, Model: answer.State, Ranker: answer.RankerState,
		Items: make([]string, len(answer.Items)), Scores: make([]float64, len(answer.Items)),
	}
	if q.isAssigned {
		p.Shares, p.Policies = w.shares, w.experiment.Policies
	}
	if !q.hasNewSurface && (r.Surface != "" || len(w.surfaces) == 1) {
		p.Surface = w.surfaces[q.surface]
	}
	for i, item := range answer.Items {
		p.Items[i], p.Scores[i] = item.Item, item.Score
	}
	p.Features = w.pickFeatures(q, answer.Items)
	return p
}

// pickFeatures returns the values of some items: from the request, or else from the catalogue.
func (c *catalogue) pickFeatures(q *query, items []Recommendation) []served.NamedFeature {
	var listed []string
	if c.values != nil {
		listed = c.values.Names
	}
	picked := make([]served.NamedFeature, 0, len(q.sent)+len(listed))
	memory := make([]float64, cap(picked)*len(items))
	addList := func(name string, value func(i int) (float64, string)) {
		f := served.Feature{Numbers: memory[:0:len(items)], IsList: true}
		for i := range items {
			f.Append(value(i))
		}
		picked, memory = append(picked, served.NamedFeature{Name: name, Feature: f}), memory[len(items):]
	}
	places := make([]int, len(items))
	for i := range items {
		places[i] = q.places[items[i].index]
	}
	for _, f := range q.sent {
		if f.IsList {
			addList(f.Name, func(i int) (float64, string) { return f.Value(places[i]) })
		} else {
			picked = append(picked, f)
		}
	}
	for k, name := range listed {
		if name = strings.ToLower(name); !q.hasSent(name) {
			addList(name, func(i int) (float64, string) { return c.values.Value(max(items[i].index, impressions.Unknown), k) })
		}
	}
	return slices.Clip(picked)
}

// spellUser returns an id as the data set has it, so that a log has one spelling of each user.
func (c *catalogue) spellUser(id string) string {
	id = strings.TrimSpace(id)
	if u, found := c.findStoredUser(id); found {
		return c.users.User(u).ID
	}
	return id
}

// describePosted returns what the served log keeps of some checked actions.
func (c *catalogue) describePosted(r *ActionsRequest, checked []recent.Action, nowMS int64) (rows []served.Action) {
	user := c.spellUser(r.User)
	for k, a := range checked {
		if item, found := c.findItem(a.Item); found {
			a.Item = c.itemID(item)
		}
		rows = append(rows, served.Action{
			User: user, Item: a.Item, Type: a.Type, Surface: a.Surface, Duration: a.Duration, Value: r.Actions[k].Value,
			TimeMS: cmp.Or(a.TimeMS, nowMS), Request: cmp.Or(r.Actions[k].Request, r.Request),
		})
	}
	return rows
}
