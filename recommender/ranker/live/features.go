package live

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/impressions"
	"github.com/ringleader-dev/ringleader/dataset/served"
)

// Features has what is known about a ranker's own features.
type Features struct {
	encoding *dataset.FeatureEncoding
	all      []dataset.Feature // see FeatureEncoding.ListFeatures, whose indices this file uses
	indices  map[string]int    // by the name in small letters
	items    *impressions.ItemFeatures
	// position is the name of the place on the page, in small letters. A client that sends it is
	// ignored, since the ranking is what decides that place.
	position string
	// byNumber has the row of each number that is the value of a category, by category.
	byNumber []map[float64]int32
	// byCode has findRow of the first whole numbers, which most categories use as their values.
	byCode [][smallCodes]int32
}

const smallCodes = 256

func readFeatures(ctx context.Context, log *impressions.Log, e *dataset.Encoding) (_ *Features, err error) {
	t := &Features{encoding: cmp.Or(e.Features, &dataset.FeatureEncoding{}), indices: map[string]int{}}
	t.all = t.encoding.ListFeatures()
	for f, feature := range t.all {
		t.indices[strings.ToLower(feature.Name)] = f
	}
	if t.position = log.Ranking().NamePosition(); e.Positions != nil {
		t.position = e.Positions.Name
	}
	t.position = strings.ToLower(t.position)
	for _, category := range t.encoding.Categories {
		rows := map[float64]int32{}
		for row, value := range slices.Backward(category.Values) {
			if number, ok := parseDecimal(value); ok {
				rows[number] = int32(row)
			}
		}
		t.byNumber = append(t.byNumber, rows)
	}
	t.byCode = make([][smallCodes]int32, len(t.byNumber))
	for category := range t.byCode {
		for code := range smallCodes {
			t.byCode[category][code] = t.findRow(category, float64(code), "")
		}
	}
	t.items, err = log.ReadItemFeatures(ctx, e.Features)
	return t, err
}

// decimal matches a number as logs write it. An exponent makes a code such as 1E3 no number, unless
// it is negative.
var decimal = regexp.MustCompile(`^[-+]?0*\d{0,15}(?:\.\d*)?(?:e-\d+)?$`)

// parseDecimal refuses long ids, which differ only in digits that a float64 lacks.
func parseDecimal(text string) (number float64, ok bool) {
	number, err := strconv.ParseFloat(text, 64)
	return number, err == nil && decimal.MatchString(text)
}

// findRow returns the row of a category's value. A number also finds a value that the log has
// written with other zeros, such as 0.50, because a client cannot choose how its numbers are
// written.
func (t *Features) findRow(category int, number float64, text string) int32 {
	feature := &t.encoding.Categories[category]
	if text != "" || math.IsNaN(number) {
		return feature.FindRow(text)
	}
	row := feature.FindRow(strconv.FormatFloat(number, 'f', -1, 64))
	if equal, found := t.byNumber[category][number]; found && int(row) == len(feature.Values) {
		return equal
	}
	return row
}

// encodedFeature has the values of a feature in a request as one ranker reads them: one for all
// items, or one for each candidate. A number uses the first list, and a category the second.
type encodedFeature struct {
	numbers []float64
	rows    []int32
	isList  bool
}

// CheckNumbers refuses a text in a feature that this ranker reads as a number.
func (t *Features) CheckNumbers(sent *served.NamedFeature) error {
	f, isRead := t.indices[sent.Name]
	for i := 0; isRead && f < len(t.encoding.Numbers) && i < len(sent.Texts); i++ {
		if sent.Texts[i] != "" && math.IsNaN(sent.Numbers[i]) {
			return fmt.Errorf("features.%s has the value %.100q: want a number below 3e38, or null for a missing one", t.all[f].Name, sent.Texts[i])
		}
	}
	return nil
}

// Sent has the features of a request as one ranker reads them. It is nil if there are none.
type Sent []*encodedFeature // by Features.all; nil for one that the request omits

// Encode also returns the names that the ranker does not read, except for the position and those
// that the caller uses itself.
func (t *Features) Encode(named []served.NamedFeature, used []string) (sent Sent, unread []string) {
	sent = make(Sent, len(t.all))
	for i := range named {
		if f, isRead := t.indices[named[i].Name]; isRead {
			sent[f] = t.encodeFeature(f, &named[i].Feature)
		} else if named[i].Name != t.position && !slices.Contains(used, named[i].Name) {
			unread = append(unread, named[i].Name)
		}
	}
	return sent, unread
}

// encodeFeature reads the values of feature f.
func (t *Features) encodeFeature(f int, sent *served.Feature) *encodedFeature {
	e := &encodedFeature{isList: sent.IsList}
	if f < len(t.encoding.Numbers) {
		e.numbers = sent.Numbers
		return e
	}
	type value struct {
		bits uint64
		text string
	}
	rows := map[value]int32{} // since most values repeat
	e.rows = make([]int32, len(sent.Numbers))
	for i := range e.rows {
		number, text := sent.Value(i)
		if code := uint8(number); text == "" && math.Float64bits(float64(code)) == math.Float64bits(number) {
			e.rows[i] = t.byCode[f-len(t.encoding.Numbers)][code]
			continue
		}
		key := value{math.Float64bits(number), text}
		row, isSeen := rows[key]
		if !isSeen {
			row = t.findRow(f-len(t.encoding.Numbers), number, text)
			rows[key] = row
		}
		e.rows[i] = row
	}
	return e
}

// appendFeatures adds the features of a request's items to a page that has none. It looks in the
// request, and then in the catalogue. isDefault marks the features that got their usual value.
func (t *Features) appendFeatures(r *impressions.Page, q *Request) (isDefault []bool) {
	e := t.encoding
	isDefault = make([]bool, len(t.all))
	usualNumbers, usualRows := make([]float32, len(e.Numbers)), make([]int32, len(e.Categories))
	for f := range e.Numbers {
		usualNumbers[f] = e.Numbers[f].Median
	}
	for f := range e.Categories {
		usualRows[f] = e.Categories[f].Commonest
	}
	var sent, listed []int
	for f, feature := range t.all {
		switch {
		case q.Features != nil && q.Features[f] != nil:
			sent = append(sent, f)
		case t.items.Supplies(f, len(e.Numbers)):
			listed = append(listed, f)
			if !feature.InImpressions {
				r.FromCatalogue = append(r.FromCatalogue, f)
			}
		default:
			isDefault[f] = true
		}
	}
	r.Numbers = slices.Grow(r.Numbers, len(r.Item)*len(usualNumbers))
	r.Categories = slices.Grow(r.Categories, len(r.Item)*len(usualRows))
	for i, item := range r.Item {
		r.Numbers = append(r.Numbers, usualNumbers...)
		r.Categories = append(r.Categories, usualRows...)
		numbers, rows := r.Numbers[i*len(usualNumbers):], r.Categories[i*len(usualRows):]
		if item != impressions.Unknown {
			t.items.FillIn(item, listed, numbers, rows)
		}
		for _, f := range listed {
			// In training, a missing value of this feature meant that the page had none.
			if item == impressions.Unknown && t.all[f].InImpressions {
				isDefault[f] = true
			} else if f < len(numbers) && t.all[f].InImpressions && math.IsNaN(float64(numbers[f])) {
				numbers[f] = usualNumbers[f]
				isDefault[f] = true
			}
		}
	}
	for _, f := range sent {
		if values := q.Features[f]; f < len(e.Numbers) {
			writeColumn(r.Numbers, f, values.numbers, q.Places, values.isList)
		} else {
			writeColumn(r.Categories, f-len(e.Numbers), values.rows, q.Places, values.isList)
		}
	}
	return isDefault
}

// writeColumn fills a column of a table that has a row for each place. Without a list, all rows get
// the first value.
func writeColumn[To float32 | int32, From float64 | int32](table []To, column int, values []From, places []int, isList bool) {
	stride := len(table) / max(len(places), 1)
	for i, place := range places {
		if !isList {
			place = 0
		}
		table[i*stride+column] = To(values[place])
	}
}

func (t *Features) listNames(has func(f int) bool) (names []string) {
	for f, feature := range t.all {
		if has(f) {
			names = append(names, feature.Name)
		}
	}
	return names
}

// Knows tells whether a name in small letters is a feature or the position.
func (t *Features) Knows(name string) bool {
	_, isRead := t.indices[name]
	return isRead || name == t.position
}

// ListLacking returns the features that neither the catalogue nor a request supplies. hasSent gets
// names in small letters.
func (t *Features) ListLacking(hasSent func(name string) bool) []string {
	return t.listNames(func(f int) bool {
		return !t.items.Supplies(f, len(t.encoding.Numbers)) && !hasSent(strings.ToLower(t.all[f].Name))
	})
}
