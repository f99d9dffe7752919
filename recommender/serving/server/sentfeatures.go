package server

import (
	"maps"
	"math"
	"slices"
	"strings"
	"unicode"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/impressions"
	"github.com/ringleader-dev/ringleader/dataset/served"
	"github.com/ringleader-dev/ringleader/recommender/ranker/live"
)

const (
	maxFeatures    = 2*dataset.MaxFeatures + 1 // numbers, categories and the position
	maxFeatureName = 200                       // bytes
)

// readFeatures checks the features of a request, and stores them in its query.
func (p *pool) readFeatures(q *query, r *Request) (err error) {
	if len(r.Features) == 0 {
		return nil
	}
	if q.sent, err = listFeatures(r); err != nil {
		return err
	}
	ofRules := listNumbers(p.models.policies)
	if r.Limit != nil {
		ofRules = append(ofRules, strings.ToLower(r.Limit.Category))
	}
	for i := range q.sent {
		for _, r := range p.rankers { // see checkIgnored
			if r == nil {
				continue
			}
			if err := r.Features.CheckNumbers(&q.sent[i]); err != nil {
				return badRequest("%v", err)
			}
		}
	}
	table := &live.Features{}
	if q.ranker != nil {
		table = q.ranker.Features
	}
	q.features, q.ignored = table.Encode(q.sent, ofRules)
	q.places = make(map[int32]int, len(r.Candidates))
	// a repeated candidate has its first values
	for place, id := range slices.Backward(r.Candidates) {
		if item, found := p.findInQuery(q, id); found {
			q.places[item] = place
		}
	}
	return p.checkIgnored(q)
}

// listFeatures checks all that does not depend on a ranker, and sorts the features by name.
func listFeatures(r *Request) ([]served.NamedFeature, error) {
	if len(r.Features) > maxFeatures {
		return nil, badRequest("features has %d names: want at most %d", len(r.Features), maxFeatures)
	}
	all := make([]served.NamedFeature, 0, len(r.Features))
	for _, name := range slices.Sorted(maps.Keys(r.Features)) {
		f := r.Features[name]
		switch {
		case name == "" || len(name) > maxFeatureName || strings.ContainsFunc(name, unicode.IsControl):
			return nil, badRequest("features has %.100q: want names of 1 to %d bytes, without control characters", name, maxFeatureName)
		case f.IsList && r.Candidates == nil:
			return nil, badRequest("features.%s is a list: want one value, or candidates, for each of which the list has a value", name)
		case f.IsList && len(f.Numbers) != len(r.Candidates):
			return nil, badRequest("features.%s has %d values: want one for each of the %d candidates, or a single value without a list",
				name, len(f.Numbers), len(r.Candidates))
		}
		for _, number := range f.Numbers {
			if math.Abs(number) > math.MaxFloat32 {
				return nil, badRequest("features.%s has the value %g: %v", name, number, served.ErrValue)
			}
		}
		all = append(all, served.NamedFeature{Name: strings.ToLower(name), Feature: f})
	}
	slices.SortStableFunc(all, func(a, b served.NamedFeature) int { return strings.Compare(a.Name, b.Name) })
	for i := 1; i < len(all); i++ {
		if all[i].Name == all[i-1].Name {
			return nil, badRequest("features has %q twice, in other letters: want it once", all[i].Name)
		}
	}
	return all, nil
}

// hasSent tells whether the request has a feature, whose name is in small letters.
func (q *query) hasSent(name string) bool {
	_, found := slices.BinarySearchFunc(q.sent, name, func(f served.NamedFeature, name string) int { return strings.Compare(f.Name, name) })
	return found
}

// checkIgnored refuses what looks like a typing mistake: a feature that no arm reads, in a request
// that lacks one that only a request can supply. All arms give the same verdict, or they would
// differ in whom they answer.
func (p *pool) checkIgnored(q *query) error {
	unread := slices.IndexFunc(q.ignored, func(name string) bool {
		return !slices.ContainsFunc(p.rankers, func(r *sorter) bool { return r != nil && r.Features.Knows(name) })
	})
	if unread < 0 {
		return nil
	}
	for _, r := range p.rankers {
		if r == nil {
			continue
		}
		if lacking := r.Features.ListLacking(q.hasSent); len(lacking) > 0 {
			return badRequest("features has %.100q, which no ranker reads, and lacks %.500s: want the right name, or null for each of those",
				q.ignored[unread], strings.Join(lacking, ", "))
		}
	}
	return nil
}

// itemValues returns a feature of an item of one query, as served.Feature.Value does.
type itemValues func(item int32) (number float64, text string)

// findValues returns a feature from the request, or else from the catalogue, or else nil. The name
// is in small letters.
func (c *catalogue) findValues(q *query, name string) itemValues {
	for i := range q.sent {
		if sent := &q.sent[i]; sent.Name == name {
			return func(item int32) (float64, string) { return sent.Value(q.places[item]) }
		}
	}
	if c.values == nil {
		return nil
	}
	feature := slices.IndexFunc(c.values.Names, func(own string) bool { return strings.ToLower(own) == name })
	if feature < 0 {
		return nil
	}
	return func(item int32) (float64, string) { return c.values.Value(max(item, impressions.Unknown), feature) }
}
