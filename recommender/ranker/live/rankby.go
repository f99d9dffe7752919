package live

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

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
			if weight, err = strconv.ParseFloat(number, 64); err != nil || math.IsNaN(weight) || math.IsInf(weight, 0) {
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
