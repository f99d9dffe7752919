package impressions

import (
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
