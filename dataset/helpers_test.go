package dataset

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/littleendian"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/recspec"
)

// inMemory returns a data set without files, for the sampler.
func inMemory(m Meta, users []Sequence) *Dataset {
	users = slices.Clone(users)
	slices.SortFunc(users, func(a, b Sequence) int { return CompareUsers(a.ID, b.ID) })
	m.Users = len(users)
	d := &sequences{mapping: &mapping{}, offset: []int64{0}, idOffset: []int64{0}}
	popularity := make([]float32, m.Items)
	for _, s := range users {
		if HeldoutID(s.ID, m.Holdout) {
			m.HeldoutUsers++
		} else if own := m.appendTrainableItems(nil, s.TimeMS, s.Item, s.Action); len(own) > 0 {
			m.TrainableUsers++
			for _, item := range own {
				popularity[item] += 1 / float32(len(own))
			}
		}
		for _, t := range s.TimeMS {
			m.FirstMS, m.LastMS = min(m.FirstMS, t), max(m.LastMS, t)
		}
		d.time = append(d.time, s.TimeMS...)
		d.item = append(d.item, s.Item...)
		d.action = append(d.action, s.Action...)
		d.offset = append(d.offset, int64(len(d.time)))
		d.id = append(d.id, s.ID...)
		d.idOffset = append(d.idOffset, int64(len(d.id)))
		d.hash = append(d.hash, HashID(s.ID))
	}
	m.Actions = int64(len(d.time))
	for i := range popularity {
		popularity[i] /= float32(max(m.TrainableUsers, 1))
	}
	all := &Dataset{meta: m, popularity: &mapping{sections: [][]byte{littleendian.Bytes(popularity)}}, first: []int{0}, sequence: make([]atomic.Pointer[sequences], 1)}
	all.sequence[0].Store(d)
	return all
}

// randomUsers returns short histories with many equal times, on days 0 to 59.
func randomUsers(r *rand.Rand, n, items, types int) []Sequence {
	users := make([]Sequence, n)
	for u := range users {
		s := Sequence{ID: fmt.Sprintf("u%04d", u)}
		for range 1 + r.IntN(25) {
			s.TimeMS = append(s.TimeMS, int64(r.IntN(60))*dayMS)
			s.Item = append(s.Item, int32(r.IntN(items)))
			s.Action = append(s.Action, int32(r.IntN(types)))
		}
		slices.Sort(s.TimeMS)
		users[u] = s
	}
	return users
}

func randomDataset(seed uint64, n int) *Dataset {
	r := rand.New(rand.NewPCG(seed, 1))
	m := Meta{Name: "random", Items: 12, CutMS: 45 * dayMS, EvalDays: 14, Holdout: .2, Types: []string{"a", "b", "c"}, Positive: []bool{true, false, true}}
	return inMemory(m, randomUsers(r, n, m.Items, len(m.Types)))
}

func what(shards, users int) job.What {
	return job.What{Seed: 7, Shards: shards, UsersPerShard: users, Steps: 50, Model: recspec.Model{Window: 6}, Loss: recspec.Loss{HorizonDays: 9}, Negatives: recspec.Negatives{InBatch: 10, Random: 12}}
}

func sampler(t *testing.T, d *Dataset, w job.What) *Sampler {
	t.Helper()
	s, err := NewSampler(d, w)
	if err == nil {
		err = s.OpenAll(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	return s
}
