package impressions

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/job/recspec"
)

// Reader packs the stored requests of a log for one ranker.
type Reader struct {
	*Packer
	log           *Log
	vector        dataset.UserVector // the zero value: the ranker reads none
	columns       featureColumns
	position      positionColumn
	fromCatalogue []int
}

// UsesStoredCounters tells whether the requests of a data set of version 2 or 4 have the very
// counters that an encoding asks for. They can then be read without any counts.
func (l *Log) UsesStoredCounters(e *dataset.Encoding) bool {
	return l.ranking.Archive == nil && !e.IsHourly() && slices.Equal(e.Scales, l.ranking.Scales)
}

// NewReader returns a reader for a ranker that reads the user vectors with a name.
func (l *Log) NewReader(p *Packer, user string) (*Reader, error) {
	e := p.encoding
	r := &Reader{Packer: p, log: l, columns: l.findColumns(e.Features), fromCatalogue: ListCatalogueOnly(e.Features)}
	numbers, categories := l.ranking.ListColumns()
	if r.position = noPosition; e.Positions != nil {
		r.position = findPosition(numbers, categories, e.Positions.Name)
	}
	if user == recspec.NoUserVector {
		return r, nil
	}
	var found bool
	if r.vector, found = l.ranking.FindUser(user); !found {
		return nil, fmt.Errorf("data set %s has no user vectors %q: it has %s", l.meta.Name, user, l.ranking.UserNames())
	}
	if r.vector.Absent {
		return nil, fmt.Errorf("data set %s: days were added without the model of the user vectors %q, so the requests lack them: "+
			"run `ringleader data add-vectors` on this data set", l.meta.Name, user)
	}
	return r, nil
}

// ListCatalogueOnly returns the features that impressions take from the catalogue, as indices of
// FeatureEncoding.ListFeatures.
func ListCatalogueOnly(e *dataset.FeatureEncoding) (features []int) {
	for i, f := range e.ListFeatures() {
		if !f.InImpressions {
			features = append(features, i)
		}
	}
	return features
}

// featureColumns has the data set's column for each feature of an encoding.
type featureColumns struct {
	encoding            *dataset.FeatureEncoding
	numbers, categories []int
	of                  columns // the data set
}

// findColumns needs an encoding that dataset.Ranking has accepted.
func (l *Log) findColumns(e *dataset.FeatureEncoding) featureColumns {
	c := featureColumns{encoding: e, of: l.columns}
	numbers, categories := l.ranking.ListColumns()
	count, _ := e.CountFeatures()
	for i, f := range e.ListFeatures() {
		if i < count {
			c.numbers = append(c.numbers, dataset.FindColumn(numbers, f.Name))
		} else {
			c.categories = append(c.categories, dataset.FindColumn(categories, f.Name))
		}
	}
	return c
}

// findRows returns the encoding's row for each value of each category.
func (c *featureColumns) findRows(raw *features) [][]int32 {
	rows := make([][]int32, len(c.categories))
	for f, column := range c.categories {
		for _, value := range raw.values[column] {
			rows[f] = append(rows[f], c.encoding.Categories[f].FindRow(value))
		}
	}
	return rows
}

// appendRow appends the encoding's features of one raw row. rows is the result of findRows.
func (c *featureColumns) appendRow(numbers []float32, categories []int32, raw *features, row int, rows [][]int32) ([]float32, []int32) {
	for _, column := range c.numbers {
		numbers = append(numbers, raw.numbers[row*c.of.numbers+column])
	}
	for f, column := range c.categories {
		categories = append(categories, rows[f][raw.categories[row*c.of.categories+column]])
	}
	return numbers, categories
}

// positionColumn says where impressions have their position: in a column of numbers, or in one of
// categories. The other index is -1.
type positionColumn struct{ number, category int }

var noPosition = positionColumn{-1, -1}

func findPosition(numbers, categories []dataset.ArchiveColumn, name string) positionColumn {
	if name == "" {
		return noPosition
	}
	return positionColumn{dataset.FindColumn(numbers, name), dataset.FindColumn(categories, name)}
}

// readPosition returns the position of an impression, which may be missing.
func (c positionColumn) readPosition(number func(column int) float32, category func(column int) string) float32 {
	if c.number >= 0 {
		return number(c.number)
	}
	if c.category >= 0 {
		if place, err := strconv.ParseInt(category(c.category), 10, 32); err == nil {
			return float32(place)
		}
	}
	return dataset.MissingNumber()
}

func (c positionColumn) readFrom(r Request, impression int) float32 {
	return c.readPosition(func(c int) float32 { return r.Number(impression, c) }, func(c int) string { return r.Category(impression, c) })
}

// ListPositions returns the logged position of each impression of some requests, which may be
// missing.
func (l *Log) ListPositions(requests []Request) (positions []float32) {
	numbers, categories := l.ranking.ListColumns()
	column := findPosition(numbers, categories, l.ranking.NamePosition())
	for _, r := range requests {
		for i := range r.Labels() {
			positions = append(positions, column.readFrom(r, i))
		}
	}
	return positions
}

// Example is a stored request that a Reader can pack.
type Example struct {
	Request
	binding *binding
}

// binding has what a reader needs for the requests of one group in one part.
type binding struct {
	surfaces []int32   // the ranker's number of each of the part's surfaces
	rows     [][]int32 // see featureColumns.findRows
	vectorOf func(request int32) []float32
	users    UserCounts
}

// Bind loads what the ranker reads beside the requests of a group.
func (r *Reader) Bind(ctx context.Context, g Group) (examples []Example, err error) {
	if len(g.Requests) == 0 {
		return nil, nil
	}
	var users UserCounts
	if r.counts != nil {
		if users, err = r.log.CountUsers(ctx, g.Users, r.counts); err != nil {
			return nil, err
		}
	}
	bindings := map[*part]*binding{}
	examples = make([]Example, len(g.Requests))
	for i, request := range g.Requests {
		b := bindings[request.part]
		if b == nil {
			if b, err = r.bindPart(ctx, request.part); err != nil {
				return nil, r.log.nameData(err)
			}
			b.users, bindings[request.part] = users, b
		}
		examples[i] = Example{request, b}
	}
	return examples, nil
}

func (r *Reader) bindPart(ctx context.Context, p *part) (b *binding, err error) {
	b = &binding{rows: r.columns.findRows(&p.features), vectorOf: func(int32) []float32 { return nil }}
	for _, name := range p.surfaces {
		// A surface that the window lacks belongs to no request in it.
		b.surfaces = append(b.surfaces, int32(slices.Index(r.log.ranking.Surfaces, name)))
	}
	if r.vector.Name != "" {
		b.vectorOf, err = r.log.form.loadVectors(ctx, p, r.vector)
	}
	return b, err
}

// Showing says how a stored request is shown to a ranker.
type Showing struct {
	View
	// AsOf is the request itself, or an earlier one of its user. The items are ranked as if they
	// had come with that one: with its past and its user vector.
	AsOf Example
	// AtMedianPosition gives all items one position, as a server does.
	AtMedianPosition bool
}

// AddExample appends a stored request to a batch. Its user must be loaded.
func (r *Reader) AddExample(b *Batch, x Example, s Showing) {
	p, bound, page := x.part, x.binding, &b.page
	*page = Page{
		Serial: p.serial[x.index], TimeMS: s.AsOf.TimeMS(), Item: x.AppendItems(page.Item[:0]), Labels: x.Labels(),
		Surface: page.Surface[:0], Numbers: page.Numbers[:0], Categories: page.Categories[:0], Position: page.Position[:0],
		FromCatalogue: r.fromCatalogue, UserVector: s.AsOf.binding.vectorOf(s.AsOf.index), Past: r.log.data.Actions(int(x.User)),
	}
	first, end := x.span()
	for i := first; i < end; i++ {
		page.Surface = append(page.Surface, bound.surfaces[p.surface[i]])
		page.Numbers, page.Categories = r.columns.appendRow(page.Numbers, page.Categories, &p.features, int(i), bound.rows)
	}
	if s.AtMedianPosition {
		r.flattenPositions(page)
	} else if e := r.encoding.Positions; e != nil {
		for i := range page.Item {
			page.Position = append(page.Position, e.FindRow(r.position.readFrom(x.Request, i)))
		}
	}
	if r.counts == nil {
		n := int32(len(r.encoding.Counters))
		page.counters = p.former.counters[int(first)*int(n) : int(end)*int(n)]
	} else {
		page.User = bound.users.FindUser(x.User, page.Past)
	}
	r.Add(b, page, s.View)
}

// ReadsPositions tells whether Showing.AtMedianPosition changes anything.
func (r *Reader) ReadsPositions() bool {
	return r.encoding.Positions != nil || r.findPositionFeature() >= 0
}

// findPositionFeature returns the index of the feature in which a ranker reads the position like
// any other column, or -1. Rankers did so before 0.14.
func (r *Reader) findPositionFeature() int {
	name := r.log.ranking.NamePosition()
	return slices.IndexFunc(r.encoding.Features.ListFeatures(), func(f dataset.Feature) bool { return strings.EqualFold(f.Name, name) })
}

// flattenPositions gives such a feature its usual value, as a server does if a client omits it.
func (r *Reader) flattenPositions(page *Page) {
	f := r.findPositionFeature()
	numbers, categories := r.encoding.Features.CountFeatures()
	for i := 0; f >= 0 && i < len(page.Item); i++ {
		if f < numbers {
			page.Numbers[i*numbers+f] = r.encoding.Features.Numbers[f].Median
		} else {
			page.Categories[i*categories+f-numbers] = r.encoding.Features.Categories[f-numbers].Commonest
		}
	}
}
