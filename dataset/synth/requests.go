package synth

import (
	"context"
	"errors"
	"fmt"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/impressions"
	"github.com/ringleader-dev/ringleader/internal/counter"
	"github.com/ringleader-dev/ringleader/internal/scratch"
)

// Each request shows this number of items.
const shownItems = 8

// writeImpressions adds impressions to the data set in a folder. shownTo returns those of a user.
func (o *Options) writeImpressions(dir string, s *impressions.Source, shownTo func(u int) []impressions.Impression) (_ dataset.Meta, err error) {
	for i := range o.Items {
		s.Items = append(s.Items, itemID(i))
	}
	s.EachUser = func(use func(string, []impressions.Impression) error) error {
		for _, u := range sortedUsers(o.Users) {
			if err := use(userID(u), shownTo(u)); err != nil {
				return err
			}
		}
		return nil
	}
	work, err := scratch.CreateTemp("ringleader-synth-")
	if err != nil {
		return dataset.Meta{}, err
	}
	defer func() { err = errors.Join(err, work.Remove()) }()
	return impressions.Write(context.Background(), dir, work.Path, s)
}

// writeRequests writes ranking requests in the time after the cut. A user mostly clicks on items of
// the second favourite topic, and likes some of them.
func (o *Options) writeRequests(dir string, m *dataset.Meta) (dataset.Meta, error) {
	s := &impressions.Source{
		Window: impressions.Window{StartMS: m.CutMS, CutMS: m.CutMS + (m.EvalEndMS()-m.CutMS)/2, UntilMS: m.EvalEndMS()},
		Labels: []string{"click", "like"},
	}
	for i := range o.Numbers {
		s.Numbers = append(s.Numbers, newColumn(numberName(i)))
	}
	for i := range o.Categories {
		s.Categories = append(s.Categories, newColumn(categoryName(i)))
	}
	surfaces := s.Names.AddAll([]string{"home", "search"})
	var values []int32
	if o.Categories > 0 {
		values = s.Names.AddAll(categoryValues)
	}
	return o.writeImpressions(dir, s, func(u int) (shown []impressions.Impression) {
		for k := range o.Requests {
			shown = append(shown, o.drawRequest(m, surfaces, u, k)...)
		}
		for i := range shown {
			x, key := &shown[i], counter.Key(o.Seed, counter.Window, uint64(u), uint64(o.Requests+i))
			for j := range o.Numbers {
				x.Numbers = append(x.Numbers, drawNumber(key, j))
			}
			for j := range o.Categories {
				x.Categories = append(x.Categories, values[drawCategory(key, o.Numbers+j)])
			}
		}
		return shown
	})
}

var categoryValues = []string{"red", "green", "blue", "grey"}

func numberName(i int) string   { return fmt.Sprint("number", i) }
func categoryName(i int) string { return fmt.Sprint("category", i) }

func drawNumber(key uint64, i int) float32 { return float32(counter.Unit(key, uint64(i))) }
func drawCategory(key uint64, i int) int {
	return int(counter.At(key, uint64(i)) % uint64(len(categoryValues)))
}

func newColumn(name string) dataset.ArchiveColumn {
	return dataset.ArchiveColumn{Feature: dataset.Feature{Name: name, InImpressions: true}}
}

// DrawFeatures returns the own features of a server's request, with a value for each candidate.
func (o *Options) DrawFeatures(candidates int) map[string][]any {
	features := map[string][]any{}
	for i := range candidates {
		key := counter.Key(o.Seed, counter.Window, uint64(o.Users), uint64(i))
		for j := range o.Numbers {
			features[numberName(j)] = append(features[numberName(j)], drawNumber(key, j))
		}
		for j := range o.Categories {
			features[categoryName(j)] = append(features[categoryName(j)], categoryValues[drawCategory(key, o.Numbers+j)])
		}
	}
	return features
}

// drawRequest draws request k of user u.
func (o *Options) drawRequest(m *dataset.Meta, surfaces []int32, u, k int) (shown []impressions.Impression) {
	key := counter.Key(o.Seed, counter.Window, uint64(u), uint64(k))
	gap := (m.EvalEndMS() - m.CutMS) / int64(o.Requests)
	timeMS := m.CutMS + int64(k)*gap + int64(counter.Unit(key, 0)*float64(gap))
	for i := range shownItems {
		draw := func(n uint64) float64 { return counter.Unit(key, 4*uint64(i)+n+1) }
		x := newImpression(timeMS, int32(draw(0)*float64(o.Items)))
		x.Surface = surfaces[int(draw(3)*2)]
		rate := .1
		if int(x.Item)%o.Topics == o.favouritesOf(u)[1] {
			rate = .8
		}
		if draw(1) < rate {
			x.Labels = 1
			if draw(2) < .3 {
				x.Labels = 3
			}
		}
		shown = append(shown, x)
	}
	return shown
}

// newImpression returns an impression of a request without an id.
func newImpression(timeMS int64, item int32) impressions.Impression {
	return impressions.Impression{TimeMS: timeMS, Key: impressions.HashName(""), Chunk: timeMS, Item: item}
}
