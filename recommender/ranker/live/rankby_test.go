package live

import (
	"slices"
	"strings"
	"testing"
)

func TestRankerWeights(t *testing.T) {
	labels := []string{"click", "like", "hide"}
	for text, want := range map[string][]float64{"": {1, 0, 0}, "like": {0, 1, 0}, "click=1,like=2.5,hide=-10": {1, 2.5, -10}} {
		if got, err := ParseRankBy(text, labels); err != nil || !slices.Equal(got.Weights, want) {
			t.Errorf("%q: %v, %v; want %v", text, got, err, want)
		}
	}
	for text, want := range map[string]string{"buy": `label "buy": want one of click, like, hide`, "like=much": `weight "much" of like: want a number`, "like=inf": "want a number",
		"like*": "want LABEL or LABEL*NUMBER", "price*like": `label "price"`} {
		if _, err := ParseRankBy(text, labels); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %s", text, err, want)
		}
	}
}
