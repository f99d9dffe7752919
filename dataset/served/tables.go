package served

import (
	"bytes"
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/dataset/internal/table"
)

const hourMS = 60 * 60 * 1000

// mostFeatures is the number of different features after which the next page begins a file. Clients
// choose their names, and each of them costs a column in all rows.
const mostFeatures = 2000

// chunk is the rows of a file that is yet to be written.
type chunk struct {
	dir    string
	timeMS int64 // of any row
	rows   int
	encode func() ([]byte, error)
}

// divideByHour returns the rows of each hour, the earliest hour first.
func divideByHour[T any](rows []T, timeOf func(T) int64) (hours [][]T) {
	byHour := map[int64][]T{}
	for _, row := range rows {
		hour := timeOf(row) / hourMS
		byHour[hour] = append(byHour[hour], row)
	}
	for _, hour := range slices.Sorted(maps.Keys(byHour)) {
		hours = append(hours, byHour[hour])
	}
	return hours
}

// divideRows returns the actions first. If the process dies, a page without its actions would teach
// a ranker that nobody has clicked, whereas an action without its page does no harm.
func divideRows(pages []*Page, actions []*Action) (chunks []chunk) {
	for _, some := range divideByHour(actions, func(a *Action) int64 { return a.TimeMS }) {
		chunks = append(chunks, chunk{ActionsDir, some[0].TimeMS, len(some), func() ([]byte, error) { return encodeActions(some) }})
	}
	for _, rest := range divideByHour(pages, func(p *Page) int64 { return p.TimeMS }) {
		for len(rest) > 0 {
			names, count, rows := map[string]bool{}, 0, 0
			for ; count < len(rest) && len(names) <= mostFeatures; count++ {
				rows += len(rest[count].Items)
				for i := range rest[count].Features {
					names[rest[count].Features[i].Name] = true
				}
			}
			some := rest[:count]
			chunks = append(chunks, chunk{PagesDir, some[0].TimeMS, rows, func() ([]byte, error) { return encodePages(some) }})
			rest = rest[count:]
		}
	}
	return chunks
}

func encodeActions(rows []*Action) ([]byte, error) {
	var file bytes.Buffer
	err := table.Write(&file, len(rows),
		table.OptionalTextField("user", func(i int) string { return rows[i].User }),
		table.Int64Field("time_ms", func(i int) int64 { return rows[i].TimeMS }),
		table.OptionalTextField("item", func(i int) string { return rows[i].Item }),
		table.OptionalTextField("action", func(i int) string { return rows[i].Type }),
		table.OptionalTextField("surface", func(i int) string { return rows[i].Surface }),
		table.NumberField("duration", func(i int) float32 { return rows[i].Duration }),
		table.DoubleField("value", func(i int) float64 { return cmp.Or(rows[i].Value, math.NaN()) }),
		table.OptionalTextField("request", func(i int) string { return rows[i].Request }),
		table.Int64Field("received_us", func(i int) int64 { return rows[i].receivedUS }),
		table.Int64Field("sequence", func(i int) int64 { return rows[i].sequence }))
	return file.Bytes(), err
}

// listNulls names the features that a page has, but without a value for the item at a place. In the
// features' own columns, that looks the same as a feature that only other pages have.
func (p *Page) listNulls(place int) string {
	var names []string
	for i := range p.Features {
		if number, text := p.Features[i].Value(place); math.IsNaN(number) && text == "" {
			names = append(names, p.Features[i].Name)
		}
	}
	return strings.Join(names, NullSeparator)
}

func (p *Page) findPlacing(place int) Placing {
	if p.Placings == nil {
		return Placing{Probability: 1}
	}
	return p.Placings[place]
}

func encodePages(pages []*Page) ([]byte, error) {
	var pageOf, placeOf []int           // by row
	features := map[string][]*Feature{} // by page; nil for one without that feature
	for k, p := range pages {
		for place := range p.Items {
			pageOf, placeOf = append(pageOf, k), append(placeOf, place)
		}
		for i := range p.Features {
			f := &p.Features[i]
			if features[f.Name] == nil {
				features[f.Name] = make([]*Feature, len(pages))
			}
			features[f.Name][k] = &f.Feature
		}
	}
	page := func(row int) *Page { return pages[pageOf[row]] }
	inFirstRow := func(row int, count int64) int64 {
		if placeOf[row] > 0 {
			return 0
		}
		return count
	}
	fields := []table.Field{
		table.OptionalTextField("request", func(i int) string { return page(i).Request }),
		table.OptionalTextField("user", func(i int) string { return page(i).User }),
		table.Int64Field("time_ms", func(i int) int64 { return page(i).TimeMS }),
		table.OptionalTextField("surface", func(i int) string { return page(i).Surface }),
		table.OptionalTextField("item", func(i int) string { return page(i).Items[placeOf[i]] }),
		table.Int32Field("position", func(i int) int32 { return int32(placeOf[i] + 1) }),
		table.DoubleField("score", func(i int) float64 { return page(i).Scores[placeOf[i]] }),
		table.OptionalTextField("placed_by", func(i int) string { return page(i).findPlacing(placeOf[i]).By }),
		table.DoubleField("probability", func(i int) float64 { return page(i).findPlacing(placeOf[i]).Probability }),
		table.OptionalTextField("experiment", func(i int) string { return page(i).Experiment }),
		table.OptionalTextField("shares", func(i int) string { return page(i).Shares }),
		table.OptionalTextField("policies", func(i int) string { return page(i).Policies }),
		table.OptionalTextField("arm", func(i int) string { return page(i).Arm }),
		table.OptionalTextField("model", func(i int) string { return page(i).Model }),
		table.OptionalTextField("ranker", func(i int) string { return page(i).Ranker }),
		table.Int64Field("received_us", func(i int) int64 { return page(i).receivedUS }),
		table.Int64Field("sequence", func(i int) int64 { return page(i).sequence }),
		table.TextField("null_features", func(i int) string { return page(i).listNulls(placeOf[i]) }),
		table.Int64Field("lost_rows", func(i int) int64 { return inFirstRow(i, page(i).lostRows) }),
		table.Int64Field("failed_requests", func(i int) int64 { return inFirstRow(i, page(i).FailedRequests) }),
	}
	for name, byPage := range features {
		value := func(row int) (float64, string) {
			if f := byPage[pageOf[row]]; f != nil {
				return f.Value(placeOf[row])
			}
			return math.NaN(), ""
		}
		fields = append(fields, table.DoubleField(NumberPrefix+name, func(i int) float64 {
			number, _ := value(i)
			return number
		}))
		if slices.ContainsFunc(byPage, func(f *Feature) bool { return f != nil && f.Texts != nil }) {
			fields = append(fields, table.OptionalTextField(TextPrefix+name, func(i int) string {
				_, text := value(i)
				return text
			}))
		}
	}
	var file bytes.Buffer
	err := table.Write(&file, len(pageOf), fields...)
	return file.Bytes(), err
}
