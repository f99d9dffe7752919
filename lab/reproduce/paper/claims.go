package paper

import (
	"cmp"
	"math"
	"slices"
)

// publishedClaims returns a claim for every pair of arms whose published recalls differ, and for
// every pair whose published coverages differ by more than 10 %. The largest difference comes
// first.
func publishedClaims(arms []Arm) []Claim {
	claims := claimPairs(arms, false, func(v *Value) float64 { return v.Recall }, func(a, b float64) bool { return a > b })
	return append(claims, claimPairs(arms, true, func(v *Value) float64 { return v.Coverage }, func(a, b float64) bool { return b > 0 && a > 1.1*b })...)
}

func claimPairs(arms []Arm, coverage bool, of func(*Value) float64, apart func(a, b float64) bool) []Claim {
	var claims []Claim
	for _, a := range arms {
		for _, b := range arms {
			if a.Paper == nil || b.Paper == nil || !apart(of(a.Paper), of(b.Paper)) {
				continue
			}
			c := claimMore(a.Name, b.Name)
			c.Paper, c.Coverage = math.Round((of(a.Paper)-of(b.Paper))*1e5)/1e5, coverage
			claims = append(claims, c)
		}
	}
	slices.SortStableFunc(claims, func(a, b Claim) int { return cmp.Compare(b.Paper, a.Paper) })
	return claims
}

// claimMore returns the claim that arm a is better than arm b.
func claimMore(a, b string) Claim {
	return Claim{Text: a + " > " + b, More: []string{a}, Less: []string{b}}
}

// askMore returns claimMore as a question of this project that the paper does not ask.
func askMore(a, b string) Claim {
	c := claimMore(a, b)
	c.Ours = true
	return c
}
