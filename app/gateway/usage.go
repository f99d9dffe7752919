package gateway

import (
	"cmp"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// readUsageQuery reads the days and the groups of a request.
func readUsageQuery(q url.Values) (api.UsageQuery, error) {
	query := api.UsageQuery{From: q.Get("from"), Until: q.Get("until"), By: api.UsageGroups()}
	if q.Has("by") {
		query.By = strings.FieldsFunc(strings.Join(q["by"], ","), func(r rune) bool { return r == ',' })
	}
	if e, ok := errors.AsType[*api.ValueError](query.Check()); ok {
		return query, refuseValue(e.Field, e.Value, e.Allowed)
	}
	return query, nil
}

func getUsage(r *http.Request, s *session) (any, error) {
	q, err := readUsageQuery(r.URL.Query())
	if err != nil {
		return nil, err
	}
	rows, err := s.Usage(r.Context(), q.From, q.Until)
	return map[string]any{"usage": api.SumUsage(rows, q.By...)}, err
}

// shownDays is the number of days on the page of usage, unless its query names some.
const shownDays = 30

// usageView is the page of usage.
type usageView struct {
	frame
	api.UsageQuery
	Totals []api.Usage // by device
	Tables []usageTable
}

// usageTable has the sums by one group.
type usageTable struct {
	Title string
	Rows  []usageRow
	Most  map[string]float64 // hours of the longest bar, by device
}

type usageRow struct {
	api.Usage
	Name string
}

func (g *Gateway) showUsage(w http.ResponseWriter, r *http.Request, s *session) error {
	query := r.URL.Query()
	if !query.Has("from") && !query.Has("until") {
		query.Set("from", time.Now().UTC().AddDate(0, 0, 1-shownDays).Format(time.DateOnly))
	}
	q, err := readUsageQuery(query)
	if err != nil {
		return err
	}
	rows, err := s.Usage(r.Context(), q.From, q.Until)
	if err != nil {
		return err
	}
	return writePage(w, http.StatusOK, "usage", usageView{g.newFrame(s, "Usage", "usage"), q, api.SumUsage(rows), []usageTable{
		newUsageTable(rows, "person", "–"), newUsageTable(rows, "queue", "(default)"), newUsageTable(rows, "day", "earlier"),
	}})
}

// newUsageTable puts the newest day first, or else the most hours. unnamed is the text of
// an empty name.
func newUsageTable(rows []*rpcpb.Usage, group, unnamed string) usageTable {
	t := usageTable{Title: group, Most: map[string]float64{}}
	for _, u := range api.SumUsage(rows, group) {
		t.Rows = append(t.Rows, usageRow{u, cmp.Or(u.Day, u.Person, u.Queue, unnamed)})
		t.Most[u.Device] = max(t.Most[u.Device], u.DeviceHours)
	}
	slices.SortStableFunc(t.Rows, func(a, b usageRow) int {
		return cmp.Or(cmp.Compare(b.Day, a.Day), cmp.Compare(b.Device, a.Device), cmp.Compare(b.DeviceHours, a.DeviceHours))
	})
	return t
}
