package server

import (
	"math"
	"slices"

	"github.com/ringleader-dev/ringleader/recommender/ranker/live"
)

// Policy is all that an arm has besides its ranker.
type Policy struct {
	RankBy live.RankBy
	// Explore is the share of the places that go to the least-shown items, from 0 to 1.
	Explore float64
}

func isExploring(policies []Policy) bool {
	return slices.ContainsFunc(policies, func(p Policy) bool { return p.Explore > 0 })
}

// listNumbers returns the features by which any arm multiplies.
func listNumbers(policies []Policy) (names []string) {
	for _, policy := range policies {
		for _, product := range policy.RankBy.Products {
			names = append(names, product.Number)
		}
	}
	return names
}

// armRefusal is a refusal that another arm might not have given.
type armRefusal struct{ error }

func (r armRefusal) Unwrap() error { return r.error }

// readFactors sets q.factors. It fails if an item that the ranker scores lacks a number.
func (c *catalogue) readFactors(q *query) error {
	products := q.ranker.RankBy.Products
	q.factors = make([]float64, len(q.found)*len(products))
	for k, product := range products {
		values := c.findValues(q, product.Number)
		for i := range q.found {
			number := math.NaN()
			if values != nil {
				number, _ = values(q.found[i].index)
			}
			if isNotFinite(number) {
				return armRefusal{badRequest("features.%s has no number for the item %.100q: want one in the request or the catalogue, because the score multiplies by it",
					product.Number, c.nameItem(q, q.found[i].index))}
			}
			q.factors[i*len(products)+k] = product.Weight * number
		}
	}
	return nil
}
