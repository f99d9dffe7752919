package impressions

import (
	"math"
	"slices"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset"
)

func TestCountersFarFromTheirScaleStayDistinct(t *testing.T) {
	for _, c := range []struct {
		coverage dataset.Coverage
		want     []float32
	}{
		{dataset.Coverage{Counters: [][2]float32{{-9, 14}}}, []float32{-9, -9, 0, 8, 9, 10, 14, 14}},
		{dataset.Coverage{Counters: [][2]float32{{-100, 100}}, IsLinear: true}, []float32{-80, -10, 0, 8, 10, 14, 50, 80}},
	} {
		var got []float32
		for _, x := range []float32{-80, -10, 0, 8, 10, 14, 50, 80} {
			got = append(got, coverCounter(&c.coverage, 0, x))
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("with %+v, the ranker reads %v; want %v", c.coverage, got, c.want)
		}
	}
}

// A request has the last actions before it, without those that the mask hides.
func TestPastOfRequests(t *testing.T) {
	page := &Page{TimeMS: 22 * hourMS}
	for hour := range int64(40) {
		page.Past.TimeMS = append(page.Past.TimeMS, hour*hourMS)
	}
	page.Past.Item, page.Past.Action = make([]int32, 40), make([]int32, 40)
	p := &Packer{encoding: &dataset.Encoding{}, past: 5}
	for maskMS, want := range map[int64][]int64{0: {5, 4, 3, 2, 1}, 1: {5, 4, 3, 2, 1}, 2*hourMS + 1: {5, 4, 3}, 99 * hourMS: nil} {
		var b Batch
		b.Reset()
		p.Add(&b, page, View{MaskMS: maskMS})
		var hours []int64
		for _, ageMS := range b.PastAgeMS {
			hours = append(hours, ageMS/hourMS)
		}
		if !slices.Equal(hours, want) {
			t.Errorf("mask of %d ms: actions %d hours before the request, want %d", maskMS, hours, want)
		}
	}
}

// Two items are shown 5,000 times a day each. The shift is that of the last day before midnight.
func TestShiftsFollowTheSite(t *testing.T) {
	const mean = .1
	counts := &ItemCounts{shown: newTimelines(0, 2, 2, 0)}
	rates := []float64{.1, .08, .15, .01, 0}
	for day, rate := range rates {
		for item := range int32(2) {
			counts.shown.addCounts(cell{item, int32(day)*dayHours + 3*item}, []int32{5000, int32(5000 * rate)})
		}
	}
	p := &Packer{encoding: &dataset.Encoding{LabelRates: []float64{mean}}, counterClock: counterClock{counts: counts}}
	p.FollowRates()
	for day, want := range []float64{0, 0, Logit(.08) - Logit(mean), Logit(.15) - Logit(mean), -math.Ln2, 0} {
		var b Batch
		if p.appendShifts(&b, int32(day)*dayHours+12); math.Abs(float64(b.Shifts[0])-want) > .015 {
			t.Errorf("day %d: the shift is %g, want about %g", day, b.Shifts[0], want)
		}
	}
}
