package server

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// Policy is all that an arm has besides its ranker.
type Policy struct {
	RankBy RankBy
	// Explore is the share of the places that go to the least-shown items, from 0 to 1.
	Explore float64
}

// RankBy makes a ranker's score of the labels' probabilities. The zero value takes the first label.
type RankBy struct {
	Weights  []float64 // by label
	Products []Product // further terms of the sum
}

// Product is a label's probability, times a number of the item or the request, times a weight.
type Product struct {
	Label  int
	Number string // the name of a feature, in small letters
	Weight float64
}

// ParseRankBy reads terms such as click=1,buy*price=0.2. The default is the first label.
func ParseRankBy(text string, labels []string) (RankBy, error) {
	r := RankBy{Weights: make([]float64, len(labels))}
	if text == "" {
		r.Weights[0] = 1
		return r, nil
	}
	for part := range strings.SplitSeq(text, ",") {
		term, number, hasWeight := strings.Cut(part, "=")
		weight := 1.0
		if hasWeight {
			var err error
			if weight, err = strconv.ParseFloat(number, 64); err != nil || isNotFinite(weight) {
				return r, fmt.Errorf("weight %q of %s: want a number", number, term)
			}
		}
		if label := slices.Index(labels, term); label >= 0 {
			r.Weights[label] = weight
			continue
		}
		name, feature, _ := strings.Cut(term, "*")
		product := Product{Label: slices.Index(labels, name), Number: strings.ToLower(feature), Weight: weight}
		if product.Label < 0 {
			return r, fmt.Errorf("label %q: want one of %s", name, strings.Join(labels, ", "))
		}
		if feature == "" || strings.Contains(feature, "*") {
			return r, fmt.Errorf("term %q: want LABEL or LABEL*NUMBER, with the name of one feature", term)
		}
		r.Products = append(r.Products, product)
	}
	return r, nil
}

// String returns a text that differs for different scores.
func (r RankBy) String() string {
	if len(r.Products) == 0 {
		return fmt.Sprint(r.Weights)
	}
	return fmt.Sprint(r.Weights, r.Products)
}

func (r RankBy) readsLabel(label int) bool {
	return r.Weights[label] != 0 || slices.ContainsFunc(r.Products, func(p Product) bool { return p.Label == label && p.Weight != 0 })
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
	products := q.ranker.rankBy.Products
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
