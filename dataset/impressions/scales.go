package impressions

import (
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/counter"
)

const (
	// The scales are measured on so many impressions, and for the users' counters on so many users.
	scaleImpressions = 20_000
	scaleUsers       = 2_000
	// leastNewShare is the share of the training impressions that show a new item. Known items are
	// hidden to reach it, or the ranker would know nothing about the first item that a shop adds.
	leastNewShare = .03
	// The training covers the items with few impressions if it has so many of them, or one in so
	// many.
	leastCovered, oneInCovered = 500, 200
)

// drawKnownTime draws up to when a training request knows the data. A quarter of the requests know
// all before their hour. The others know less, as if the data set had been made hours ago.
func drawKnownTime(key uint64, requestMS int64) int64 {
	late := max(counter.Unit(key, 0)-.25, 0) / .75
	return requestMS - int64(float64(late*late)*maxAgeMS)
}

// MeasureScales returns an encoding with the scales and the coverage of its counters, as they are
// on the training days. An inherited encoding keeps its scales, and its coverage only grows. counts
// must be hourly for the whole window.
//
// It reads counts, and no impression. The result depends only on the data set and on e.
func (l *Log) MeasureScales(ctx context.Context, e *dataset.Encoding, counts *ItemCounts) (*dataset.Encoding, error) {
	if e.Coverage == nil || e.Coverage.IsLinear {
		return e, nil
	}
	s := &counterSample{log: l, clock: counterClock{counts, e.IsHourly()}, layout: newCounterLayout(e)}
	s.values = make([][]float64, s.layout.countAll())
	newShare := s.drawItems(counts)
	if err := s.drawUsers(ctx, counts); err != nil {
		return nil, err
	}
	measured, coverage := *e, *e.Coverage
	measured.Coverage = &coverage
	coverage.Counters = slices.Clone(coverage.Counters)
	if e.Scales == nil {
		measured.Scales = s.fitScales()
		coverage.Counters = slices.Repeat([][2]float32{{math.MaxFloat32, -math.MaxFloat32}}, len(s.values))
	}
	if e.IsHourly() {
		measured.HiddenShare = max(leastNewShare-newShare, 0)
		if measured.LeastShown = s.findLeastShown(); e.Scales != nil {
			measured.LeastShown = min(measured.LeastShown, e.LeastShown)
		}
		s.addLimits(counts)
	}
	for i, values := range s.values {
		span := &coverage.Counters[i]
		for _, x := range values {
			scaled := softenCounter(scaleCounter(x, measured.Scales[i]))
			span[0] = min(span[0], scaled)
			span[1] = max(span[1], scaled)
		}
		if span[0] > span[1] { // no user of the sample has trained
			*span = [2]float32{-counterKnee, counterKnee}
		}
	}
	return &measured, nil
}

// counterSample has the unscaled counters of some training impressions.
type counterSample struct {
	log    *Log
	clock  counterClock
	layout counterLayout
	values [][]float64 // by counter
	shown  []int32     // the earlier impressions of each known item
	stride int64       // the impressions for which one of these stands
}

func (s *counterSample) addValue(i int, x float64) { s.values[i] = append(s.values[i], x) }

// eachDraw calls use for about scaleImpressions of the training impressions in some timelines, with
// their owner and the hour of their counters.
func (s *counterSample) eachDraw(all []*timelines, use func(of *timelines, owner, hour int32)) {
	first, last := hourOf(s.log.meta.WindowStartMS()), hourOf(s.log.ranking.CutMS-1)
	eachHour := func(visit func(of *timelines, owner, hour, impressions int32)) {
		for _, t := range all {
			for owner, rows := range t.rows {
				before := int32(0)
				for row := range slices.Chunk(rows, t.stride) {
					if row[0] >= first && row[0] <= last {
						visit(t, t.first+int32(owner), row[0], row[firstSum]-before)
					}
					before = row[firstSum]
				}
			}
		}
	}
	var total, passed, next int64
	eachHour(func(_ *timelines, _, _, impressions int32) { total += int64(impressions) })
	stride := total/scaleImpressions + 1
	s.stride = cmp.Or(s.stride, stride) // the items come first
	eachHour(func(of *timelines, owner, hour, impressions int32) {
		for passed += int64(impressions); next < passed; next += stride {
			knownMS := drawKnownTime(counter.Key(0, counter.Staleness, uint64(next)), int64(hour)*hourMS+hourMS/2)
			use(of, owner, s.clock.findHour(knownMS))
		}
	})
}

// drawItems returns the share of the impressions whose item is new.
func (s *counterSample) drawItems(counts *ItemCounts) (newShare float64) {
	var all, unknown float64
	s.eachDraw([]*timelines{counts.shown}, func(_ *timelines, item, hour int32) {
		ofItem := counts.readItem(item, hour)
		if all++; counts.isKnown(item, hour) {
			s.shown = append(s.shown, ofItem.shown)
		} else {
			unknown++
		}
		s.layout.eachCounter(theItem, &ofItem, s.addValue)
	})
	return unknown / max(all, 1)
}

// findLeastShown returns dataset.Encoding.LeastShown.
func (s *counterSample) findLeastShown() int32 {
	if len(s.shown) == 0 {
		return 0
	}
	slices.Sort(s.shown)
	return s.shown[min(len(s.shown)/oneInCovered, int(leastCovered/s.stride))]
}

func (s *counterSample) drawUsers(ctx context.Context, like *ItemCounts) error {
	var all []*timelines
	for _, users := range s.log.SampleUsers(scaleUsers, false) {
		counts, err := s.log.CountUsers(ctx, users, like)
		if err != nil {
			return err
		}
		all = append(all, counts.shown)
	}
	s.eachDraw(all, func(of *timelines, number, hour int32) {
		user := User{of.timelineOf(number), s.log.data.Actions(int(number))}
		s.layout.eachCounter(theUser, new(user.readFacts(hour, s.log.meta.Positive)), s.addValue)
	})
	return nil
}

// addLimits adds the values that the training draws itself: hidden items, and all ages.
func (s *counterSample) addLimits(counts *ItemCounts) {
	s.layout.eachCounter(theItem, new(counts.readItem(-1, 0)), s.addValue)
	s.values[s.layout.ageAt()] = []float64{0, measureAge(maxAgeMS)}
	s.values[s.layout.newItemAt()] = []float64{0, 1}
}

// fitScales gives each counter a deviation that suits the values of later days too. After one day
// of impressions, the totals are all equal, and their own deviation is 0.
func (s *counterSample) fitScales() []dataset.Scale {
	const leastOfLog, leastRateErrors, leastOfAny = .25, .1, 1e-4
	scales := make([]dataset.Scale, len(s.values))
	for i, values := range s.values {
		var sum, squares float64
		for _, x := range values {
			sum += x
			squares += float64(x * x)
		}
		n, least := float64(max(len(values), 1)), leastOfLog
		if label := i%s.layout.countTotals() - logTotals; i < 2*s.layout.countTotals() && label >= 0 {
			// In standard errors of a rate among as many impressions as draw it towards the mean.
			rate := s.layout.rates[label]
			least = max(leastRateErrors*math.Sqrt(rate*(1-rate)/itemWeight), leastOfAny)
		}
		mean := sum / n
		scales[i] = dataset.Scale{Mean: mean, Deviation: max(math.Sqrt(max(squares/n-float64(mean*mean), 0)), least)}
	}
	scales[s.layout.ageAt()] = dataset.Scale{Mean: 1.5, Deviation: 1}
	scales[s.layout.newItemAt()] = dataset.Scale{Mean: 0, Deviation: .25}
	return scales
}
