package dataset

import (
	"slices"
	"testing"
)

func packCounters(coverage *Coverage, counters ...float32) []float32 {
	var b RequestBatch
	n := len(counters)
	r := &Request{Item: make([]int32, n), Surface: make([]int32, n), Labels: make([]int32, n), Counters: counters}
	NewPacker(&Ranking{}, coverage, 0).Add(&b, 0, r, &Sequence{}, 0)
	return b.Counters
}

// After a first day without history, a count of 7 is 8 deviations away, and one of 100,000 is 46.
func TestCountersFarFromTheirScaleStayDistinct(t *testing.T) {
	trained := []float32{-10, 0, 8, 10, 14, 50}
	var tally coverageTally
	tally.addRequest(&Request{Item: make([]int32, len(trained)), Counters: trained})
	got := packCounters(tally.coverage(), append(trained, 80, -80)...)
	if want := []float32{-9, 0, 8, 9, 10, 14, 14, -9}; !slices.Equal(got, want) {
		t.Errorf("the ranker reads %v; want %v", got, want)
	}
}

func TestRankerOfVersion2ReadsCountersAsTheyAre(t *testing.T) {
	coverage := &Coverage{Counters: [][2]float32{{-100, 100}}, isOfVersion2: true}
	if got, want := packCounters(coverage, 50, -10), []float32{50, -10}; !slices.Equal(got, want) {
		t.Errorf("the ranker reads %v; want %v", got, want)
	}
}
