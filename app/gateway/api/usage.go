package api

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// Usage is the time for which workers with one kind of device were in gangs. Fields that a query
// does not keep apart are empty.
type Usage struct {
	// Day is as 2026-01-31, in UTC. It is also empty for days that are no longer kept apart.
	Day         string  `json:"day,omitempty"`
	Person      string  `json:"person,omitempty"`
	Queue       string  `json:"queue,omitempty"` // also empty for the default queue
	Device      string  `json:"device"`
	DeviceHours float64 `json:"device_hours"`
}

// UsageGroups returns the fields by which usage can be kept apart. Kinds of devices always are.
func UsageGroups() []string { return []string{"day", "person", "queue"} }

// UsageQuery selects and sums usage.
type UsageQuery struct {
	From, Until string   // first and last day; empty: no bound
	By          []string // some of UsageGroups
}

// ValueError refuses a value of a query.
type ValueError struct{ Field, Value, Allowed string }

func (e *ValueError) Error() string {
	return fmt.Sprintf("%s %.100q: allowed: %s", e.Field, e.Value, e.Allowed)
}

// Check returns a *ValueError for the first wrong value.
func (q UsageQuery) Check() error {
	for _, day := range [][2]string{{"from", q.From}, {"until", q.Until}} {
		if _, err := time.Parse(time.DateOnly, day[1]); err != nil && day[1] != "" {
			return &ValueError{day[0], day[1], "a day as YYYY-MM-DD"}
		}
	}
	if q.Until != "" && q.Until < q.From {
		return &ValueError{"until", q.Until, "a day from " + q.From + " on"}
	}
	for _, group := range q.By {
		if !slices.Contains(UsageGroups(), group) {
			return &ValueError{"by", group, strings.Join(UsageGroups(), ", ")}
		}
	}
	return nil
}

// SumUsage adds the rows that are equal in their device and in the given groups. The result is
// sorted, and not nil.
func SumUsage(rows []*rpcpb.Usage, by ...string) []Usage {
	keep := func(group, value string) string {
		if slices.Contains(by, group) {
			return value
		}
		return ""
	}
	ms := map[Usage]int64{}
	for _, r := range rows {
		ms[Usage{Day: keep("day", r.Day), Person: keep("person", r.Person), Queue: keep("queue", r.Queue), Device: r.Device}] += r.DeviceMs
	}
	sums := slices.AppendSeq([]Usage{}, maps.Keys(ms))
	for i, u := range sums {
		sums[i].DeviceHours = float64(ms[u]) / float64(time.Hour.Milliseconds())
	}
	slices.SortFunc(sums, func(a, b Usage) int {
		return cmp.Or(cmp.Compare(a.Day, b.Day), cmp.Compare(a.Person, b.Person), cmp.Compare(a.Queue, b.Queue), cmp.Compare(a.Device, b.Device))
	})
	return sums
}
