package dataset

import (
	"slices"
	"testing"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/recspec"
)

// rankingData returns a data set with users whose actions and requests are an hour apart.
func rankingData(t *testing.T, users int) *Dataset {
	t.Helper()
	const hour = 3_600_000
	var sequences []Sequence
	for u := range users {
		s := Sequence{ID: string(rune('a' + u))}
		for k := range 40 {
			s.TimeMS, s.Item, s.Action = append(s.TimeMS, int64(k)*hour), append(s.Item, int32(k%7)), append(s.Action, int32(k%2))
		}
		sequences = append(sequences, s)
	}
	d := inMemory(Meta{Items: 7, Types: []string{"buy", "hide"}, Positive: []bool{true, false}, CutMS: 20 * hour}, sequences)
	p := &RequestPart{Offset: []int32{0}, mapping: &mapping{}}
	for u := range users {
		for k := 20; k < 40; k++ {
			p.User, p.TimeMS, p.Chunk = append(p.User, int32(u)), append(p.TimeMS, int64(k)*hour), append(p.Chunk, int64(k))
			p.Item, p.Surface, p.Labels = append(p.Item, int32(k%7)), append(p.Surface, 0), append(p.Labels, int32(k%2))
			p.Offset = append(p.Offset, int32(len(p.Item)))
		}
	}
	d.meta.Ranking = &Ranking{Requests: len(p.User), TrainRequests: 15 * users, CutMS: 35 * hour, UntilMS: 40 * hour, Files: []RequestFile{{Requests: len(p.User)}}}
	d.requests = atomicPart(p)
	return d
}

func rankingWhat() job.What {
	return job.What{Seed: 3, Shards: 3, UsersPerShard: 4, Epochs: 2, Ranker: recspec.Ranker{User: recspec.NoUserVector, Past: 10, MaskHours: 5}}
}

// TestEpochOfRequests: in an epoch, a shard trains each of its requests before the cut once.
func TestEpochOfRequests(t *testing.T) {
	s, err := NewRequestSampler(rankingData(t, 6), rankingWhat())
	if err != nil {
		t.Fatal(err)
	}
	if steps := s.Steps(); steps != 2*8 { // 90 requests, 12 in a step
		t.Errorf("%d steps, want 16", steps)
	}
	var all []int32
	var b RequestBatch
	for shard := range ringleader.Shard(3) {
		if err := s.OpenShards(t.Context(), shard); err != nil {
			t.Fatal(err)
		}
		for step := range ringleader.Step(8) { // 30 requests, 4 in a step
			s.Batch(&b, step, shard)
			all = append(all, b.Request...)
		}
	}
	slices.Sort(all)
	if n := len(all); n != 90 || len(slices.Compact(all)) != 90 {
		t.Errorf("%d visits of requests, want each of 90 once", n)
	}
}

// TestPastOfRequests: a request has the last actions before it, without those that the mask hides.
func TestPastOfRequests(t *testing.T) {
	s, err := NewRequestSampler(rankingData(t, 1), rankingWhat())
	if err != nil {
		t.Fatal(err)
	}
	requests, err := s.d.LoadRequests(t.Context(), 0, 1)
	if err != nil {
		t.Fatal(err)
	}
	const hour = 3_600_000
	for mask, want := range map[int64][]int64{0: {10, 9, 8, 7, 6, 5, 4, 3, 2, 1}, 1: {10, 9, 8, 7, 6, 5, 4, 3, 2, 1}, 2*hour + 1: {10, 9, 8, 7, 6, 5, 4, 3}, 99 * hour: nil} {
		var b RequestBatch
		b.Reset()
		s.addRequest(&b, requests[5], mask)
		var hours []int64
		for _, age := range b.PastAgeMS {
			hours = append(hours, age/hour)
		}
		if !slices.Equal(hours, want) {
			t.Errorf("mask of %d ms: actions %d hours before the request, want %d", mask, hours, want)
		}
	}
}
