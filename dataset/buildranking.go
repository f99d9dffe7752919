package dataset

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/ringleader-dev/ringleader/internal/progress"
)

// Impression is an item that was shown to a user.
type Impression struct {
	TimeMS  int64 // of its request
	Request int64 // see Request.Key
	Chunk   int64
	Item    int32
	Surface int32
	Labels  int32

	Numbers    []float32
	Categories []int32
}

// RankingSource has what WriteRanking needs beside the data set. An import and every later day pass
// through it, so that the result depends on the impressions, and not on the days on which they were
// added.
type RankingSource struct {
	// Window has the labels, the three times and the features. Numbers have no edges yet.
	Window Ranking
	// Old is the data set from which the new one grows, after UseKeptRequests, or nil. If it has
	// requests, they are kept, and so are its encoding and the scales of its counters.
	Old *Dataset
	// Requests are dropped if they are before KeepMS, or if IsErased is true for their user.
	KeepMS   int64
	IsErased func(user string) bool

	// Items and Surfaces have the names of the numbers in the new impressions.
	Items, Surfaces []string
	// EachUser calls use for the users with new impressions, in the order of CompareUsers. use may
	// change the impressions.
	EachUser func(use func(id string, shown []Impression) error) error

	// HasOwnVectors says that the user has supplied the item vectors, so they may have any length.
	HasOwnVectors bool
	// HasUnchosenItems says that the import has also taken items without a positive action before
	// the cut. Being in the catalogue may then give away a later action, so the ranker treats them
	// like the items that came later.
	HasUnchosenItems bool
	// DescribeItems gives other items the text, the interest and the vector that do not depend on
	// any action. It leaves alone what it does not know.
	DescribeItems func(items []Item) error
	// EachItemFeatures calls use for the rows of the table of items, with a value for every feature
	// of the encoding. It is nil without such a table.
	EachItemFeatures func(use func(id string, numbers []float32, categories []int32) error) error
	// FromCatalogue lists the features that the new impressions take from their items, as indices
	// of Encoding.ListFeatures.
	FromCatalogue []int
	// OpenEmbedder may be nil. The requests then lose the user vectors that need a model.
	OpenEmbedder OpenEmbedder

	// Report is called when all requests are written. It returns Meta.Import.
	Report func(*RankingSummary) []string
}

// RankingSummary says what has become of the impressions.
type RankingSummary struct {
	Ranking *Ranking
	// New impressions come from EachUser. Repeated ones occur twice in their request, or are in
	// the old data set already. Expired ones are before KeepMS.
	New, Repeated, NewExpired int64
	Expired, Erased           int64 // impressions of the old data set
	// These add up to all impressions of the new data set.
	Earlier, Training, Heldout, Evaluated, Later int64

	Positives []int64 // by label: training impressions with it
	// Unknown counts the new impressions whose user, and whose item, occurs in no action.
	UnknownUsers, UnknownItems Strangers
	// UnknownClickers counts those with a label whose user occurs in no action.
	UnknownClickers Strangers
	Leak            LabelLeak
	// UnreadActions are late actions with a type or a surface that the data set does not have.
	UnreadActions int64
}

// Strangers counts impressions, and has the id of one of their users or items.
type Strangers struct {
	Impressions int64
	Example     string
}

func (s *Strangers) add(id string) {
	s.Impressions++
	s.Example = cmp.Or(s.Example, id)
}

// WriteRanking adds requests and a ranker's tables to the complete data set in a folder. It uses
// work for temporary files. Its memory grows with the items and with the impressions of one user.
//
// It makes three passes. The first merges each user's old and new impressions into a file, writes
// the user's actions, and counts. The second measures the scales of the counters, which need the
// counts of all users. The third computes the counters and the user vectors, and writes the
// requests.
func WriteRanking(ctx context.Context, dir, work string, s *RankingSource) (_ Meta, err error) {
	b := &rankingBuilder{RankingSource: s, dir: dir, work: work}
	defer func() { err = errors.Join(err, b.close()) }()
	if b.data, err = OpenAll(ctx, Dir(dir), filepath.Join(work, "ranking-cache")); err != nil {
		return Meta{}, err
	}
	b.meta = b.data.meta
	for _, step := range []func(context.Context) error{
		b.openOld, b.listItems, b.collectItemFeatures, b.mergeUsers, b.writeItems, b.fitScales, b.writeRequests,
	} {
		if err := step(ctx); err != nil {
			return Meta{}, err
		}
	}
	b.summary.Ranking = b.meta.Ranking
	b.meta.Import = s.Report(&b.summary)
	b.meta.Version = b.meta.layoutVersion()
	if err := b.meta.setDigest(); err != nil {
		return Meta{}, err
	}
	return b.meta, b.meta.writeFile(dir)
}

// rankingBuilder is one call of WriteRanking.
type rankingBuilder struct {
	*RankingSource
	dir, work string
	data      *Dataset // the folder before it has requests
	meta      Meta     // of the result
	summary   RankingSummary

	old      *oldRanking // nil without earlier impressions
	items    rankerItems
	features *ItemFeatures
	late     *Log
	surface  vocabulary
	fit      *CounterFit
	numbers  []quantileSample // nil if the encoding is kept
	spools   [2]*shownSpool   // of the users, and of the visitors
	rankers  *Dataset         // the tables, once they are written
}

func (b *rankingBuilder) close() (err error) {
	for _, d := range []*Dataset{b.rankers, b.data} {
		if d != nil {
			err = errors.Join(err, d.Close())
		}
	}
	for _, s := range b.spools {
		err = errors.Join(err, s.close())
	}
	return errors.Join(err, b.old.close(), os.RemoveAll(filepath.Join(b.work, "ranking-cache")))
}

// openOld opens the impressions of the old data set, and starts the description of the new ones.
func (b *rankingBuilder) openOld(ctx context.Context) (err error) {
	r := b.Window
	r.Tables = &RankerTables{LastMS: minTime, LastShownMS: minTime, HasUnchosenItems: b.HasUnchosenItems}
	b.meta.Ranking = &r
	b.fit = NewCounterFit(b.meta.Positive, &r)
	b.summary.Positives = make([]int64, len(r.Labels))
	if b.Old == nil || b.Old.meta.Ranking == nil {
		numbers, _ := r.Features.CountFeatures()
		b.numbers = make([]quantileSample, numbers)
		return nil
	}
	was := b.Old.meta.Ranking
	if was.Tables != nil {
		r.Tables.UnitVectors = was.Tables.UnitVectors
		r.Tables.HasUnchosenItems = was.Tables.HasUnchosenItems
		r.FittedUntilMS = was.FittedUntilMS
	} else {
		r.FittedUntilMS = was.CutMS
	}
	b.old, err = openOldRanking(ctx, b.Old)
	return err
}

// fitScales completes the encoding, the label rates and the scales of the counters, or keeps those
// of the old data set.
func (b *rankingBuilder) fitScales(ctx context.Context) error {
	r := b.meta.Ranking
	b.fit.FinishCounts()
	if b.old != nil && len(b.Old.meta.Ranking.Scales) > 0 {
		r.LabelRates = b.Old.meta.Ranking.LabelRates
		r.Scales = b.Old.meta.Ranking.Scales
		return nil
	}
	for i := range b.numbers {
		b.numbers[i].fitFeature(&r.Features.Numbers[i])
	}
	err := b.eachShownUser(ctx, "measuring the counters: users", func(_ int, q *Sequence, shown []Impression) error {
		b.fit.Measure(q, listColumns(shown))
		return nil
	})
	b.fit.FinishScales()
	b.fit.widenScales()
	return err
}

// eachShownUser calls use for the users of the ranker's tables who have impressions, in order.
func (b *rankingBuilder) eachShownUser(ctx context.Context, stage string, use func(user int, q *Sequence, shown []Impression) error) error {
	for i, users := range b.rankers.meta.listUserRanges() {
		err := b.spools[i].eachUser(func(index int, shown []Impression) error {
			user := users.from + index
			progress.Report(ctx, stage, user, b.rankers.meta.Users)
			return cmp.Or(ctx.Err(), use(user, new(b.rankers.User(user)), shown))
		})
		if err != nil {
			return err
		}
	}
	progress.Report(ctx, stage, b.rankers.meta.Users, b.rankers.meta.Users)
	return nil
}

func listColumns(shown []Impression) *UserImpressions {
	n := len(shown)
	s := &UserImpressions{Item: make([]int32, n), Labels: make([]int32, n), TimeMS: make([]int64, n)}
	for i := range shown {
		s.Item[i] = shown[i].Item
		s.Labels[i] = shown[i].Labels
		s.TimeMS[i] = shown[i].TimeMS
	}
	return s
}

// isInWindow tells whether a request is one of Ranking.Files, or one of RankerTables.Outside.
func (r *Ranking) isInWindow(timeMS int64) bool { return timeMS >= r.StartMS && timeMS < r.UntilMS }

// writeRequests writes the requests inside and outside the window.
func (b *rankingBuilder) writeRequests(ctx context.Context) (err error) {
	r := b.meta.Ranking
	vectors, err := b.openUserVectors(ctx)
	defer func() { err = errors.Join(err, vectors.close()) }()
	if err != nil {
		return err
	}
	inside, outside := b.surface.sortUsed(insideWindow), b.surface.sortUsed(outsideWindow)
	r.Surfaces = inside.names
	if len(r.Surfaces) == 0 {
		r.Surfaces = []string{""} // a ranker's table of surfaces needs a row
	}
	w, err := newRequestWriter(b.dir, RequestsDir, *r, b.rankers.Heldout)
	if err != nil {
		return err
	}
	others, err := newRequestWriter(b.dir, outsideDir, r.withoutFeatures(), b.rankers.Heldout)
	if err != nil {
		return err
	}
	var request Request
	err = b.eachShownUser(ctx, "writing the requests: users", func(user int, q *Sequence, shown []Impression) error {
		b.fit.setUser(q, listColumns(shown))
		ofDay := vectors.beginUser(q)
		for page := range eachPage(shown) {
			if !r.isInWindow(page[0].TimeMS) {
				request.setImpressions(user, page, outside.numbers)
				if err := others.Add(&request); err != nil {
					return err
				}
				continue
			}
			request.setImpressions(user, page, inside.numbers)
			request.Counters = b.fit.counters.AppendRequest(request.Counters, 0, request.Item, request.TimeMS)
			if request.UserVectors, err = ofDay(ctx, request.TimeMS); err != nil {
				return err
			}
			if err := w.Add(&request); err != nil {
				return err
			}
		}
		return nil
	})
	written, insideErr := w.Close()
	rest, outsideErr := others.Close()
	if err := errors.Join(err, insideErr, outsideErr); err != nil {
		return fmt.Errorf("write requests: %w", err)
	}
	written.Tables.Outside = OutsideRequests{Impressions: rest.Impressions, Surfaces: outside.names, Files: rest.Files}
	b.meta.Ranking = written
	return nil
}

// setImpressions makes r the request of some impressions, without counters and user vectors.
// surfaces has the new number of each surface.
func (r *Request) setImpressions(user int, page []Impression, surfaces []int32) {
	*r = Request{
		User: user, TimeMS: page[0].TimeMS, Key: page[0].Request, Chunk: page[0].Chunk,
		Item: r.Item[:0], Surface: r.Surface[:0], Labels: r.Labels[:0],
		Counters: r.Counters[:0], Numbers: r.Numbers[:0], Categories: r.Categories[:0],
	}
	for i := range page {
		x := &page[i]
		r.Item = append(r.Item, x.Item)
		r.Surface = append(r.Surface, surfaces[x.Surface])
		r.Labels = append(r.Labels, x.Labels)
		r.Numbers = append(r.Numbers, x.Numbers...)
		r.Categories = append(r.Categories, x.Categories...)
	}
}

// vocabulary numbers the surfaces of the old and the new impressions, and remembers where each one
// is used. A server asks for a surface only if the window has several.
type vocabulary struct {
	names   []string
	numbers map[string]int32
	uses    []uint8 // by number: insideWindow and outsideWindow
}

const (
	insideWindow = 1 << iota
	outsideWindow
)

// addNames returns the number of each name.
func (v *vocabulary) addNames(names []string) (numbers []int32) {
	if v.numbers == nil {
		v.numbers = map[string]int32{}
	}
	for _, name := range names {
		if _, isKnown := v.numbers[name]; !isKnown {
			v.numbers[name] = int32(len(v.names))
			v.names = append(v.names, name)
			v.uses = append(v.uses, 0)
		}
		numbers = append(numbers, v.numbers[name])
	}
	return numbers
}

// sortedNames has some names of a vocabulary in ascending order, and the place of each among them,
// by its number in the vocabulary.
type sortedNames struct {
	names   []string
	numbers []int32
}

func (v *vocabulary) sortUsed(use uint8) (s sortedNames) {
	for i, name := range v.names {
		if v.uses[i]&use != 0 {
			s.names = append(s.names, name)
		}
	}
	slices.Sort(s.names)
	for _, name := range v.names {
		place, _ := slices.BinarySearch(s.names, name)
		s.numbers = append(s.numbers, int32(place))
	}
	return s
}
