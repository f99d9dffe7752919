package dataset

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
)

// popularityUnit is the weight of one user in the sums of popularity. Integers have the same sum in
// every order.
const popularityUnit = 1 << 32

// survey has the facts that depend on all users.
type survey struct {
	problems   []error // in the data, in the order of the files; other fields are then incomplete
	popularity []int64 // by item, in popularityUnit; atomic

	mu    sync.Mutex
	found Meta // only the counts, the times, and the files of sequences
}

func newSurvey(m *Meta) *survey {
	return &survey{found: Meta{FirstMS: maxTime, LastMS: minTime}, popularity: make([]int64, m.Items)}
}

// surveySequences reads the files of sequences, several at the same time. Its error says that ctx
// has ended.
func surveySequences(ctx context.Context, src Source, m *Meta, files []File) (*survey, error) {
	s := newSurvey(m)
	s.found.Files = slices.Clone(files)
	parts := make([]struct {
		problems    []error
		first, last string // ids of users
	}, len(files))
	var group errgroup.Group
	group.SetLimit(runtime.GOMAXPROCS(0))
	for i, f := range files {
		group.Go(func() error {
			users, problems := readSequences(ctx, src, f, m)
			if parts[i].problems = problems; len(problems) > 0 {
				return context.Cause(ctx)
			}
			if n := len(users.hash); n > 0 {
				parts[i].first, parts[i].last = users.userID(0), users.userID(n-1)
			}
			s.found.Files[i] = users.describe(f)
			s.addUsers(users, m)
			return context.Cause(ctx)
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	last := ""
	for i, p := range parts {
		s.problems = append(s.problems, p.problems...)
		if last != "" && p.first != "" {
			if err := checkOrder(last, p.first, m.HashUser(last), m.HashUser(p.first)); err != nil {
				s.problems = append(s.problems, fmt.Errorf("%s: %w", files[i].Name, err))
			}
		}
		last = cmp.Or(p.last, last)
	}
	return s, nil
}

// addUsers adds the facts of one file.
func (s *survey) addUsers(users *sequences, m *Meta) {
	heldout, _ := slices.BinarySearch(users.hash, m.heldoutLimit())
	trainable := 0
	var own []int32
	for u := heldout; u < len(users.hash); u++ {
		q := users.actions(u)
		own = m.appendTrainableItems(own[:0], q.TimeMS, q.Item, q.Action)
		if len(own) == 0 {
			continue
		}
		trainable++
		for _, item := range own {
			atomic.AddInt64(&s.popularity[item], int64(popularityUnit/len(own)))
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.found.Users += len(users.hash)
	s.found.HeldoutUsers += heldout
	s.found.TrainableUsers += trainable
	s.found.Actions += int64(len(users.time))
	for _, t := range users.time {
		s.found.FirstMS, s.found.LastMS = min(s.found.FirstMS, t), max(s.found.LastMS, t)
	}
}

// appendTrainableItems appends the items of a user's positives up to the cut, each once, ascending.
// It appends nothing if no positive follows an earlier action, because such a user cannot train.
func (m *Meta) appendTrainableItems(own []int32, times []int64, items, actions []int32) []int32 {
	n := countUntil(times, m.CutMS)
	trainable := false
	start := len(own)
	for i := range n {
		if m.Positive[actions[i]] {
			own = append(own, items[i])
			trainable = trainable || times[i] > times[0]
		}
	}
	if !trainable {
		return own[:start]
	}
	slices.Sort(own[start:])
	return own[:start+len(slices.Compact(own[start:]))]
}

// popularityMatrix returns the popularity of the items; see Dataset.Popularity.
func (s *survey) popularityMatrix() Vectors {
	v := Vectors{Rows: len(s.popularity), Cols: 1, Data: make([]float32, len(s.popularity))}
	for i, sum := range s.popularity {
		v.Data[i] = float32(float64(sum) / popularityUnit / float64(max(s.found.TrainableUsers, 1)))
	}
	return v
}

// Check reads the whole data set and returns all problems, at most 100. If there are none, Open and
// Load succeed. After a missing or damaged file, or a column of a wrong kind, Check does not look
// at the rest of this file.
func Check(ctx context.Context, src Source) []error {
	meta, err := ReadMeta(ctx, src)
	if err != nil {
		return []error{err}
	}
	s, err := surveySequences(ctx, src, &meta, meta.sequenceFiles())
	if err != nil {
		return []error{err}
	}
	badSums := meta.withItemMatrix(ctx, src, PopularityName, 1, "", func(popularity Vectors) error {
		if len(s.problems) > 0 {
			return nil // after other errors, the sums are also wrong
		}
		return errors.Join(s.compare(&meta), comparePopularity(popularity.flatten(), s.popularityMatrix()))
	})
	badVectors := meta.withItemMatrix(ctx, src, VectorsName, meta.VectorDim, "", func(Vectors) error { return nil })
	if badVectors == nil && meta.hasRecent() {
		badVectors = meta.withItemMatrix(ctx, src, RecentName, DegreeColumns, "", func(Vectors) error { return nil })
	}
	for _, err := range []error{
		badSums, badVectors, checkItems(ctx, src, &meta), checkRanking(ctx, src, &meta), checkGrowth(ctx, src, &meta),
		checkLeaveOneOut(ctx, src, &meta),
	} {
		if err != nil {
			s.problems = append(s.problems, err)
		}
	}
	return s.problems[:min(len(s.problems), maxProblems)]
}

// compare compares the facts with dataset.json.
func (s *survey) compare(m *Meta) error {
	got := &s.found
	for i, f := range m.sequenceFiles() {
		if err := checkContent(f, got.Files[i]); err != nil {
			return err
		}
	}
	for _, c := range []struct {
		name      string
		got, want int64
	}{
		{"users", int64(got.Users), int64(m.Users)},
		{"heldout_users", int64(got.HeldoutUsers), int64(m.HeldoutUsers)},
		{"trainable_users", int64(got.TrainableUsers), int64(m.TrainableUsers)},
		{"actions", got.Actions, m.Actions},
		{"first_ms", got.FirstMS, m.FirstMS},
		{"last_ms", got.LastMS, m.LastMS},
	} {
		if c.got != c.want {
			return fmt.Errorf("%s %d: the files of %s have %d", c.name, c.want, SequencesDir, c.got)
		}
	}
	return nil
}

func comparePopularity(have []float32, want Vectors) error {
	for i, x := range want.Data {
		if have[i] != x {
			return fmt.Errorf("%s: item %d has %g, the sequences give %g", PopularityName, i, have[i], x)
		}
	}
	return nil
}

// checkItems checks that no two items have the same id.
func checkItems(ctx context.Context, src Source, meta *Meta) error {
	t, err := readItems(ctx, src, meta)
	if err != nil {
		return err
	}
	order := make([]int32, meta.Items)
	for i := range order {
		order[i] = int32(i)
	}
	id := func(i int32) []byte { return t.column(int(i), 0) }
	slices.SortFunc(order, func(a, b int32) int { return cmp.Or(bytes.Compare(id(a), id(b)), cmp.Compare(a, b)) })
	for k := 1; k < len(order); k++ {
		if a, b := order[k-1], order[k]; bytes.Equal(id(a), id(b)) {
			return fmt.Errorf("%s: items %d and %d have the same id %q", ItemsName, a, b, id(a))
		}
	}
	return nil
}
