package synth

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/impressions"
	"github.com/ringleader-dev/ringleader/internal/counter"
)

// Visits are the options of a log in which users come for a visit with an intention. The last
// clicks of a visit tell its intention, and say little about the next visit.
type Visits struct {
	Users int
	Seed  uint64
}

const (
	visitDays  = 28 // length of the log
	visitCut   = 14 // day from which on there are ranking requests
	visitJudge = 24 // day from which on the requests are for the evaluation
	visitShare = .6 // of the days on which a user comes

	visitTopics = 20
	visitItems  = 1000
	ownTopics   = 3 // lasting interests of a user
	visitShown  = 16
	judgeShown  = 100
	chosenShare = .55 // of the items of a usual request
)

// WriteVisits creates a folder with a data set of visits.
//
// A visit has 2 to 4 requests with some minutes between them, and the intention is one topic.
// A request shows items of the user's lasting interests, of the intention, and others. After day 24
// only the last request of each visit is in the data set, with random items: their order shows what
// a ranker prefers.
func WriteVisits(dir string, v Visits) (m dataset.Meta, err error) {
	m = dataset.Meta{
		Name: "visits", CutMS: StartMS + visitCut*dayMS, EvalDays: visitDays - visitCut, Types: []string{"click"}, Positive: []bool{true}, Source: []string{"synth"},
	}
	w, err := dataset.NewWriter(dir, m)
	if err != nil {
		return m, fmt.Errorf("synthesise visits: %w", err)
	}
	o := Options{Users: v.Users, Items: visitItems, Topics: visitTopics, Dim: 2 * visitTopics, Seed: v.Seed, Plain: true}
	if err := v.writeClicks(w, &o); err != nil {
		return m, fmt.Errorf("synthesise visits: %w (close: %v)", err, w.Abort())
	}
	if m, err = w.Close(context.Background()); err != nil {
		return m, err
	}
	s := &impressions.Source{
		Window:  impressions.Window{StartMS: m.CutMS, CutMS: StartMS + visitJudge*dayMS, UntilMS: StartMS + visitDays*dayMS},
		Labels:  []string{"click"},
		Numbers: []dataset.ArchiveColumn{newColumn("quality")},
	}
	return o.writeImpressions(dir, s, func(u int) []impressions.Impression { return v.drawVisitor(u).shown })
}

func (v *Visits) writeClicks(w *dataset.Writer, o *Options) error {
	if err := o.writeItems(w); err != nil {
		return err
	}
	for _, u := range sortedUsers(v.Users) {
		if err := w.User(o.makeSequence(userID(u), v.drawVisitor(u).clicks)); err != nil {
			return err
		}
	}
	return w.Vectors(o.drawVectors(), "synthetic: topic and noise")
}

// visitor is a user of the log of visits.
type visitor struct {
	draw    stream
	quality func(item int) float64
	own     []int32 // topics of lasting interest
	clicks  []row
	shown   []impressions.Impression // from the cut on
}

func (v *Visits) drawVisitor(u int) *visitor {
	key := counter.Key(v.Seed, counter.Label, uint64(u))
	user := &visitor{
		draw: stream{key: key}, own: counter.Perm(counter.Mix(key), visitTopics)[:ownTopics],
		quality: func(item int) float64 { return 2*counter.Unit(counter.Key(v.Seed, counter.Label), uint64(item)) - 1 },
	}
	for day := range visitDays {
		if user.draw.unit() < visitShare {
			user.addVisit(day)
		}
	}
	return user
}

// addVisit draws the requests and clicks of a visit.
func (v *visitor) addVisit(day int) {
	intention := int32(v.draw.below(visitTopics))
	if v.draw.unit() < .5 {
		intention = v.own[v.draw.below(ownTopics)]
	}
	now := StartMS + int64((float64(day)+.3+.6*v.draw.unit())*dayMS)
	count := 2 + v.draw.below(3)
	for k := range count {
		now += int64(1+v.draw.below(10)) * 60 * 1000
		r := v.showItems(now, visitShown, intention, chosenShare)
		for i, x := range r {
			if x.Labels == 1 {
				v.clicks = append(v.clicks, row{time: now + int64(i+1)*1000, item: x.Item})
			}
		}
		if day >= visitJudge {
			if k+1 < count {
				continue
			}
			r = v.showItems(now, judgeShown, intention, 0)
		}
		if day >= visitCut {
			v.shown = append(v.shown, r...)
		}
	}
}

// showItems draws a request of up to count items, and its clicks. The share chosen of the items fit
// the user: two thirds of them the lasting interests, and the others the intention.
func (v *visitor) showItems(now int64, count int, intention int32, chosen float64) (r []impressions.Impression) {
	for range count {
		topic := int32(v.draw.below(visitTopics))
		if draw := v.draw.unit(); draw < chosen*2/3 {
			topic = v.own[v.draw.below(ownTopics)]
		} else if draw < chosen {
			topic = intention
		}
		item := topic + visitTopics*int32(v.draw.below(visitItems/visitTopics))
		if slices.ContainsFunc(r, func(x impressions.Impression) bool { return x.Item == item }) {
			continue
		}
		logit := v.quality(int(item)) - 2.2
		if slices.Contains(v.own, topic) {
			logit += 1.6
		}
		if topic == intention {
			logit += 2
		}
		x := newImpression(now, item)
		x.Numbers = []float32{float32(v.quality(int(item)))}
		if v.draw.unit() < 1/(1+math.Exp(-logit)) {
			x.Labels = 1
		}
		r = append(r, x)
	}
	return r
}

// stream has random numbers that depend only on the key.
type stream struct{ key, next uint64 }

func (s *stream) unit() float64 {
	s.next++
	return counter.Unit(s.key, s.next)
}

func (s *stream) below(n int) int {
	s.next++
	return counter.Below(s.key, s.next, n)
}
