package dataset

import (
	"math"
	"testing"

	"github.com/ringleader-dev/ringleader/job/recspec"
)

func TestLogQIsTheExpectation(t *testing.T) {
	d := randomDataset(9, 200)
	want := make([]float64, d.meta.Items)
	for u := d.meta.HeldoutUsers; u < d.meta.Users; u++ {
		q := d.User(u)
		if len(bruteEnds(q, d.meta.CutMS, math.MaxInt64/2, d.meta.Positive)) == 0 {
			continue
		}
		own := map[int32]bool{}
		for i, item := range q.Item {
			if q.TimeMS[i] <= d.meta.CutMS && d.meta.Positive[q.Action[i]] {
				own[item] = true
			}
		}
		for item := range own {
			want[item] += 1 / float64(len(own)) / float64(d.meta.TrainableUsers)
		}
	}
	sum := 0.0
	for v, got := range sampler(t, d, what(3, 4)).LogQ() {
		if want := math.Log(10*want[v] + 12.0/float64(d.meta.Items)); math.Abs(float64(got)-want) > 1e-5 {
			t.Errorf("item %d: log Q %g, want %g", v, got, want)
		}
		sum += math.Exp(float64(got))
	}
	if math.Abs(sum-22) > 1e-4 {
		t.Errorf("the multiplicities add up to %g, want the pool's 22", sum)
	}
}

func TestLogQFloor(t *testing.T) {
	d := randomDataset(9, 200)
	d.meta.Items = 14 // no user has items 12 and 13
	w := what(3, 4)
	w.Negatives.Random = 0
	q := sampler(t, d, w).LogQ()
	least := q[0]
	for _, x := range q[:12] {
		least = min(least, x)
	}
	if q[12] != least || q[13] != least || math.IsInf(float64(least), 0) {
		t.Errorf("items without a positive: log Q %g and %g, want the least of the others, %g", q[12], q[13], least)
	}
	w.Negatives.InBatch = 0
	for v, x := range sampler(t, d, w).LogQ() {
		if x != 0 {
			t.Errorf("no pool: item %d has log Q %g, want 0", v, x)
		}
	}
}

// TestPoolMultiplicityMatchesQ draws many pools, with all users equally often, and compares the
// items' frequencies with Q by chi-square.
func TestPoolMultiplicityMatchesQ(t *testing.T) {
	d := randomDataset(10, 61)
	w := what(1, 1)
	w.Negatives = recspec.Negatives{InBatch: 12, Random: 6}
	w.Loss.HorizonDays = 1000 // all trainable users have valid ends
	s := sampler(t, d, w)
	if n := len(s.shards[0].users); n != d.meta.TrainableUsers {
		t.Fatalf("%d users train, want %d", n, d.meta.TrainableUsers)
	}
	count := make([]float64, d.meta.Items)
	epochs := 200
	var b Batch
	for step := range epochs * d.meta.TrainableUsers {
		s.Batch(&b, stepOf(step), 0)
		for _, v := range b.Negative {
			count[v]++
		}
	}
	chi := 0.0
	for v, q := range s.LogQ() {
		want := float64(epochs*d.meta.TrainableUsers) * math.Exp(float64(q))
		chi += (count[v] - want) * (count[v] - want) / want
	}
	// There are 11 degrees of freedom, and the 99.9 % point of chi-square(11) is 31.
	if chi > 31 {
		t.Errorf("chi-square %.1f over %d items, want below 31", chi, len(count))
	}
}
