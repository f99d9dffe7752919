package impressions

import (
	"errors"
	"slices"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/bitset"
	"github.com/ringleader-dev/ringleader/internal/counter"
)

// Unknown is the number of an item that the ranker's tables lack.
const Unknown int32 = -1

// Page is a ranking request with all that a ranker may read of it. Item, Surface and Labels have an
// element for each impression.
type Page struct {
	// Serial tells a stored request from all others, for its random draws and for the ledger.
	Serial  uint64
	TimeMS  int64 // of the ranking
	Item    []int32
	Surface []int32
	Labels  []int32

	// The features of the encoding, as in Batch.
	Numbers    []float32
	Categories []int32
	// FromCatalogue lists the features that only the catalogue has supplied, as indices of
	// FeatureEncoding.ListFeatures. A new item lacks them.
	FromCatalogue []int
	Position      []int32 // empty: all items have the median position

	UserVector []float32
	Past       dataset.Sequence // may have actions after the request
	User       User

	counters []float32 // as a data set of version 2 or 4 has stored them
}

// View says what a ranker knows at a request.
type View struct {
	// KnownMS is the time up to which the counts are known. The counters are as of the last full
	// hour before it.
	KnownMS int64
	// MaskMS is the time before the request whose actions the ranker does not see.
	MaskMS int64

	hiddenKey uint64 // of the draws that hide known items in training; 0: none is hidden
}

// counterClock finds the hour of a request's counters.
type counterClock struct {
	counts   *ItemCounts
	isHourly bool
}

func (c counterClock) findHour(knownMS int64) int32 {
	if !c.isHourly {
		return hourOf(startOfDay(knownMS))
	}
	if knownMS = min(knownMS, c.counts.untilMS); knownMS < c.counts.hourlyFromMS {
		knownMS = startOfDay(knownMS)
	}
	return hourOf(knownMS)
}

// Packer appends pages to a batch, as one ranker reads them. Several goroutines may use it.
type Packer struct {
	encoding *dataset.Encoding
	counterClock
	layout     counterLayout
	past       int
	positive   []bool
	newItem    int32
	rowOffsets []int32
	blankRows  []int32       // by category: the row of a missing value
	cache      *counterCache // may be nil
	site       *timelines    // of all items together; nil without FollowRates
}

// NewPacker returns a packer for a ranker that reads a number of past actions. counts is nil only
// for a Reader that UsesStoredCounters.
func (l *Log) NewPacker(e *dataset.Encoding, past int, counts *ItemCounts) (*Packer, error) {
	p := &Packer{
		encoding: e, counterClock: counterClock{counts, e.IsHourly()}, layout: newCounterLayout(e),
		past: past, positive: l.meta.Positive, newItem: int32(l.meta.Items), rowOffsets: e.Features.RowOffsets(),
	}
	if counts != nil && (len(e.Scales) != p.layout.countAll() || len(e.LabelRates) != l.columns.labels) {
		return nil, errors.New("neither the ranker nor the data set has stored how its counters are scaled: import the data and train the ranker again")
	}
	for i := range len(p.rowOffsets) - 1 {
		p.blankRows = append(p.blankRows, e.Features.Categories[i].FindRow(""))
	}
	return p, nil
}

// Encoding returns how the ranker reads impressions.
func (p *Packer) Encoding() *dataset.Encoding { return p.encoding }

// Add appends a page. It hides what the view does not know, and keeps the inputs within the
// coverage. It returns the features in which it has replaced a value for that, as indices of
// FeatureEncoding.ListFeatures.
func (p *Packer) Add(b *Batch, page *Page, view View) (replaced []int) {
	first, hour := len(b.Item), p.findHour(view.KnownMS)
	b.Request = append(b.Request, page.Serial)
	b.Item = append(b.Item, page.Item...)
	b.Offset = append(b.Offset, int32(len(b.Item)))
	b.Surface = append(b.Surface, page.Surface...)
	b.Labels = append(b.Labels, page.Labels...)
	b.Numbers = append(b.Numbers, page.Numbers...)
	b.Categories = append(b.Categories, page.Categories...)
	b.UserVector = append(b.UserVector, page.UserVector...)
	b.Position = append(b.Position, page.Position...)
	for p.encoding.Positions != nil && len(b.Position) < len(b.Item) {
		b.Position = append(b.Position, p.encoding.Positions.Median)
	}
	for i, item := range page.Item {
		isDrawn := view.hiddenKey != 0 && counter.Unit(view.hiddenKey, uint64(i)) < p.encoding.HiddenShare
		if item == Unknown || isDrawn || p.isNew(item, hour) || view.hiddenKey == 0 && p.isUncovered(item, hour) {
			p.hideItem(b, first+i, page.FromCatalogue)
		}
	}
	p.appendCounters(b, page, b.Item[first:], hour)
	p.appendPast(b, page, hour, view.MaskMS)
	if p.site != nil {
		p.appendShifts(b, hour)
	}
	return p.coverFeatures(b, first)
}

// isNew tells whether a server with the counts up to an hour might not have an item. The ranker
// must then do without all that the data set knows about it.
func (p *Packer) isNew(item, hour int32) bool {
	// The cache has only known items, and the one that stands for all new ones.
	return p.isHourly && (item == p.newItem || !p.cache.hasItem(item, hour)) && !p.counts.isKnown(item, hour)
}

// isUncovered tells whether an item has been shown less than the items of the training. If a shop
// has always shown the same items, the ranker knows nothing about one that was only bought through
// the search, but it has learned what new items do.
func (p *Packer) isUncovered(item, hour int32) bool {
	least := p.encoding.LeastShown
	return least > 0 && p.counts.shown.timelineOf(item).rowBefore(hour)[firstSum] < least
}

func (p *Packer) hideItem(b *Batch, impression int, fromCatalogue []int) {
	b.Item[impression] = p.newItem
	numbers, categories := p.encoding.Features.CountFeatures()
	for _, f := range fromCatalogue {
		if f < numbers {
			b.Numbers[impression*numbers+f] = dataset.MissingNumber()
		} else {
			b.Categories[impression*categories+f-numbers] = p.blankRows[f-numbers]
		}
	}
}

func (p *Packer) appendCounters(b *Batch, page *Page, items []int32, hour int32) {
	e := p.encoding
	if p.counts == nil {
		for i, x := range page.counters {
			b.Counters = append(b.Counters, coverCounter(e.Coverage, i%len(e.Counters), x))
		}
		return
	}
	var memory [mostCounters]float32
	row := memory[:len(e.Scales)]
	setCounter := func(i int, x float64) { row[i] = coverCounter(e.Coverage, i, scaleCounter(x, e.Scales[i])) }
	ofUser := page.User.readFacts(hour, p.positive)
	p.layout.eachCounter(theUser, &ofUser, setCounter)
	if p.isHourly {
		setCounter(p.layout.ageAt(), measureAge(page.TimeMS-int64(hour)*hourMS))
	}
	for _, item := range items {
		if p.cache.readCounters(row, item, hour) {
			b.Counters = append(b.Counters, row...)
			continue
		}
		ofItem := p.counts.readItem(item, hour)
		p.layout.eachCounter(theItem, &ofItem, setCounter)
		if p.isHourly {
			isNew := 0.0
			if item == p.newItem {
				isNew = 1
			}
			setCounter(p.layout.newItemAt(), isNew)
		}
		p.cache.keepCounters(row, item, hour)
		b.Counters = append(b.Counters, row...)
	}
}

// appendPast appends the user's last actions before a request, apart from the masked ones among
// them.
//
// Actions on new items do not count, since a server may not know these items. Nor do actions at the
// very start of the request's day (UTC). That is the time of an action of which the log has only
// the date, so it may be the click that the ranker is to predict. Hiding an action that did happen
// at midnight does no harm, so the rule needs no guess about the log.
func (p *Packer) appendPast(b *Batch, page *Page, hour int32, maskMS int64) {
	q, midnight := &page.Past, startOfDay(page.TimeMS)
	hidesUndated := p.encoding.Version != dataset.Version
	b.past = b.past[:0]
	for i := q.Past(page.TimeMS) - 1; i >= 0 && len(b.past) < p.past; i-- {
		if isUndated := hidesUndated && q.TimeMS[i] == midnight; !isUndated && !p.isNew(q.Item[i], hour) {
			b.past = append(b.past, i)
		}
	}
	for _, i := range slices.Backward(b.past) {
		ageMS := page.TimeMS - q.TimeMS[i]
		if ageMS < maskMS {
			break
		}
		b.PastItem = append(b.PastItem, q.Item[i])
		b.PastAction = append(b.PastAction, q.Action[i])
		b.PastAgeMS = append(b.PastAgeMS, ageMS)
		if q.Duration != nil {
			b.PastDuration = append(b.PastDuration, q.Duration[i])
		}
	}
	b.PastOffset = append(b.PastOffset, int32(len(b.PastItem)))
}

// coverFeatures replaces the values that the training did not have, in the impressions from first
// on: a missing number by the median, and a category by the commonest one.
func (p *Packer) coverFeatures(b *Batch, first int) (replaced []int) {
	e := p.encoding
	if e.Coverage == nil {
		return nil
	}
	numbers, categories := e.Features.CountFeatures()
	note := func(f int) {
		if len(replaced) == 0 || replaced[len(replaced)-1] != f {
			replaced = append(replaced, f)
		}
	}
	for f := range numbers {
		if bitset.Set(e.Coverage.Missing).Has(int32(f)) {
			continue
		}
		for i := first*numbers + f; i < len(b.Numbers); i += numbers {
			if dataset.IsMissingNumber(b.Numbers[i]) {
				b.Numbers[i] = e.Features.Numbers[f].Median
				note(f)
			}
		}
	}
	for f := range categories {
		for i := first*categories + f; i < len(b.Categories); i += categories {
			if !bitset.Set(e.Coverage.Rows).Has(p.rowOffsets[f] + b.Categories[i]) {
				b.Categories[i] = e.Features.Categories[f].Commonest
				note(numbers + f)
			}
		}
	}
	return replaced
}
