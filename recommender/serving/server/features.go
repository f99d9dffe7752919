package server

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/impressions"
)

// featureTable has what a server knows about its ranker's own features.
type featureTable struct {
	encoding *dataset.FeatureEncoding
	all      []dataset.Feature // see FeatureEncoding.ListFeatures, whose indices this file uses
	indices  map[string]int    // by the name in small letters
	items    *impressions.ItemFeatures
	// position is the name of the place on the page, in small letters. A client that sends it is
	// ignored, since the ranking is what decides that place.
	position string
	// byNumber has the row of each number that is the value of a category, by category.
	byNumber []map[string]int32
}

func readFeatureTable(ctx context.Context, log *impressions.Log, e *dataset.Encoding) (_ *featureTable, err error) {
	t := &featureTable{encoding: cmp.Or(e.Features, &dataset.FeatureEncoding{}), indices: map[string]int{}}
	t.all = t.encoding.ListFeatures()
	for f, feature := range t.all {
		t.indices[strings.ToLower(feature.Name)] = f
	}
	if t.position = log.Ranking().NamePosition(); e.Positions != nil {
		t.position = e.Positions.Name
	}
	t.position = strings.ToLower(t.position)
	for _, category := range t.encoding.Categories {
		rows := map[string]int32{}
		for row, value := range slices.Backward(category.Values) {
			if number, ok := shortenNumber(value); ok {
				rows[number] = int32(row)
			}
		}
		t.byNumber = append(t.byNumber, rows)
	}
	t.items, err = log.ReadItemFeatures(ctx, e.Features)
	return t, err
}

// decimal matches a number without an exponent, and captures its sign and its significant digits.
var decimal = regexp.MustCompile(`^(?:\+|(-))?0*(\d*)(?:\.(\d*?)0*)?$`)

// shortenNumber returns the same text for all ways to write a decimal number. It is exact, since
// long ids differ only in digits that a float64 lacks.
func shortenNumber(text string) (number string, ok bool) {
	parts := decimal.FindStringSubmatch(text)
	if parts == nil || !strings.ContainsAny(text, "0123456789") {
		return "", false
	}
	return parts[1] + parts[2] + "." + parts[3], true
}

// findRow returns the row of a category's value. A JSON number also finds a value that the log has
// written with other zeros, such as 0.50, because a client cannot choose how its numbers are
// written.
func (t *featureTable) findRow(category int, value string, isNumber bool) int32 {
	feature := &t.encoding.Categories[category]
	row := feature.FindRow(value)
	if isNumber && int(row) == len(feature.Values) {
		number, _ := shortenNumber(value)
		if equal, found := t.byNumber[category][number]; found {
			return equal
		}
	}
	return row
}

// sentFeature has the values of a feature in a request: one for all items, or one for each
// candidate. A number uses the first list, and a category the second.
type sentFeature struct {
	numbers []float32
	rows    []int32
	isList  bool
}

// readFeatures checks the features of a request, and stores them in its query.
func (c *catalogue) readFeatures(q *query, r *Request) error {
	if len(r.Features) == 0 {
		return nil
	}
	t := q.table
	if t == nil {
		return badRequest("features has %d values: want none, because the server has no ranker with features", len(r.Features))
	}
	q.features = make([]*sentFeature, len(t.all))
	var values []json.RawMessage // reused, since a request may have 100,000 in all
	for _, name := range slices.Sorted(maps.Keys(r.Features)) {
		f, isKnown := t.indices[strings.ToLower(name)]
		if !isKnown && name != "" && strings.ToLower(name) == t.position {
			continue
		} else if len(t.all) == 0 {
			return badRequest("features has %.100q: want none, because the server has no ranker with features", name)
		} else if !isKnown {
			return badRequest("features has %.100q: want some of %.2000s", name, strings.Join(t.listNames(func(int) bool { return true }), ", "))
		}
		if q.features[f] != nil {
			return badRequest("features has %q twice, in other letters: want it once", name)
		}
		if f < len(t.encoding.Numbers) {
			if numbers, ok := parseNumberList(r.Features[name], len(r.Candidates)); ok {
				q.features[f] = &sentFeature{numbers: numbers, isList: true}
				continue
			}
		}
		var isList bool
		values, isList = splitValues(values[:0], r.Features[name])
		sent, err := t.parseFeature(f, values, isList, r.Candidates)
		if err != nil {
			return err
		}
		q.features[f] = sent
	}
	q.places = make(map[int32]int, len(r.Candidates))
	// a repeated candidate has its first values
	for place, id := range slices.Backward(r.Candidates) {
		if item, found := c.findItem(id); found {
			q.places[item] = place
		} else if item, found := q.strangers.numbers[id]; found {
			q.places[item] = place
		}
	}
	return nil
}

func (t *featureTable) parseFeature(f int, values []json.RawMessage, isList bool, candidates []string) (*sentFeature, error) {
	name := t.all[f].Name
	switch {
	case isList && candidates == nil:
		return nil, badRequest("features.%s is a list: want one value, or candidates, for each of which the list has a value", name)
	case isList && len(values) != len(candidates):
		return nil, badRequest("features.%s has %d values: want one for each of the %d candidates, or a single value without a list",
			name, len(values), len(candidates))
	}
	sent := &sentFeature{isList: isList}
	if f < len(t.encoding.Numbers) {
		sent.numbers = make([]float32, len(values))
		for i, value := range values {
			var ok bool
			if sent.numbers[i], ok = parseNumber(value); !ok {
				return nil, badRequest("features.%s has the value %.100s: want a number below 3e38, or null for a missing one", name, value)
			}
		}
		return sent, nil
	}
	sent.rows = make([]int32, len(values))
	rows := map[string]int32{} // by the JSON of a value, since most repeat
	for i, value := range values {
		row, isSeen := rows[string(value)]
		if !isSeen {
			category, ok := parseCategory(value)
			if !ok {
				return nil, badRequest("features.%s has the value %.100s: want a text, a number, or null for a missing one", name, value)
			}
			row = t.findRow(f-len(t.encoding.Numbers), category, value[0] != '"')
			rows[string(value)] = row
		}
		sent.rows[i] = row
	}
	return sent, nil
}

// splitValues appends the elements of a JSON list, or else the one value.
func splitValues(values []json.RawMessage, text json.RawMessage) (_ []json.RawMessage, isList bool) {
	text = bytes.TrimSpace(text)
	inner, isOpened := bytes.CutPrefix(text, []byte("["))
	inner, isClosed := bytes.CutSuffix(inner, []byte("]"))
	if !isOpened || !isClosed {
		return append(values, text), false
	}
	if bytes.IndexByte(inner, '"') >= 0 || bytes.IndexByte(inner, '[') >= 0 || len(bytes.TrimSpace(inner)) == 0 {
		var elements []json.RawMessage
		if json.Unmarshal(text, &elements) != nil {
			return append(values, text), false
		}
		return append(values, elements...), true
	}
	// In a list without texts or inner lists, every comma ends a value.
	start := 0
	for i, c := range inner {
		if c == ',' {
			values = append(values, bytes.TrimSpace(inner[start:i]))
			start = i + 1
		}
	}
	return append(values, bytes.TrimSpace(inner[start:])), true
}

// parseNumberList reads a list of count numbers in one pass, since such lists are most of a
// request's bytes. It leaves all other values, and the errors, to parseFeature.
func parseNumberList(text []byte, count int) (numbers []float32, ok bool) {
	if count == 0 || len(text) < 2 || text[0] != '[' || text[len(text)-1] != ']' {
		return nil, false
	}
	text = text[1 : len(text)-1]
	numbers = make([]float32, count)
	start := 0
	for i := range numbers {
		if start > len(text) {
			return nil, false
		}
		if start < len(text) && text[start] == ' ' {
			start++
		}
		rest := text[start:]
		x, length := scanShortDecimal(rest)
		if length == 0 || length < len(rest) && rest[length] != ',' {
			value, _, _ := bytes.Cut(rest, []byte(","))
			length = len(value)
			if x, ok = parseNumber(bytes.TrimSpace(value)); !ok {
				return nil, false
			}
		}
		numbers[i] = x
		start += length + 1
	}
	return numbers, start > len(text)
}

// scanShortDecimal parses a number such as -12.5 with at most 7 digits, several times faster than
// strconv. Such digits and their power of ten are exact as float32, so one division rounds right.
// length is 0 unless the text begins with such a number.
func scanShortDecimal(text []byte) (x float32, length int) {
	isNegative := len(text) > 0 && text[0] == '-'
	if isNegative {
		length++
	}
	digits, whole, scale := 0, 0, 1
	for ; length < len(text) && text[length]-'0' <= 9; length++ {
		digits++
		whole = 10*whole + int(text[length]-'0')
	}
	if length < len(text) && text[length] == '.' {
		for length++; length < len(text) && text[length]-'0' <= 9; length++ {
			digits++
			whole = 10*whole + int(text[length]-'0')
			scale *= 10
		}
	}
	if digits == 0 || digits > 7 {
		return 0, 0
	}
	x = float32(whole) / float32(scale)
	if isNegative {
		x = -x
	}
	return x, length
}

func parseNumber(value json.RawMessage) (x float32, ok bool) {
	if x, length := scanShortDecimal(value); length > 0 && length == len(value) {
		return x, true
	}
	switch string(value) {
	case "null":
		return dataset.MissingNumber(), true
	case "true":
		return 1, true
	case "false":
		return 0, true
	}
	number, err := strconv.ParseFloat(string(value), 32)
	return float32(number), err == nil && !isNotFinite(number)
}

func parseCategory(value json.RawMessage) (category string, ok bool) {
	text := string(value)
	if strings.HasPrefix(text, `"`) {
		err := json.Unmarshal(value, &category)
		return category, err == nil
	}
	if text == "null" || text == "true" || text == "false" {
		return text, true
	}
	number, err := strconv.ParseFloat(text, 64)
	if err == nil && strings.ContainsAny(text, "eE") {
		text = strconv.FormatFloat(number, 'f', -1, 64)
	}
	return text, err == nil
}

// appendFeatures appends the features of a query's items to a page. Each value comes from the
// query, or else from the catalogue, or else is the usual one. isDefault marks the last kind.
func (t *featureTable) appendFeatures(r *impressions.Page, q *query, items []Recommendation) (isDefault []bool) {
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
		case q.features != nil && q.features[f] != nil:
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
	for i := range items {
		item := items[i].index
		r.Numbers = append(r.Numbers, usualNumbers...)
		r.Categories = append(r.Categories, usualRows...)
		numbers, rows := r.Numbers[i*len(usualNumbers):], r.Categories[i*len(usualRows):]
		if !isStranger(item) {
			t.items.FillIn(item, listed, numbers, rows)
		}
		for _, f := range listed {
			// In training, a missing value of this feature meant that the page had none.
			if isStranger(item) && t.all[f].InImpressions {
				isDefault[f] = true
			} else if f < len(numbers) && t.all[f].InImpressions && math.IsNaN(float64(numbers[f])) {
				numbers[f] = usualNumbers[f]
				isDefault[f] = true
			}
		}
		place := q.places[item]
		for _, f := range sent {
			values, at := q.features[f], 0
			if values.isList {
				at = place
			}
			if f < len(numbers) {
				numbers[f] = values.numbers[at]
			} else {
				rows[f-len(numbers)] = values.rows[at]
			}
		}
	}
	return isDefault
}

func (t *featureTable) listNames(has func(f int) bool) (names []string) {
	for f, feature := range t.all {
		if has(f) {
			names = append(names, feature.Name)
		}
	}
	return names
}
