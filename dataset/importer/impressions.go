package importer

import (
	"context"
	"fmt"
	"math"

	"github.com/ringleader-dev/ringleader/dataset"
)

// impressions are rows of the table requests, in its order.
type impressions struct {
	dataset.UserImpressions
	user, surface  []int32
	request, chunk []int64
	counters       []float32 // impressions x counters
}

// fitCounters determines how the counters of impressions are scaled.
func (db *database) fitCounters(ctx context.Context, m *dataset.Meta, counters *dataset.CounterFit) error {
	var item, labels, n int32
	var t int64
	query := fmt.Sprintf("SELECT i, min(t), l, CAST(count(*) AS INTEGER) FROM requests GROUP BY i, l, t // %d, t < %d", dayMS, m.Ranking.CutMS)
	err := db.queryRows(ctx, query, []any{&item, &t, &labels, &n}, func() error {
		counters.CountImpressions(item, t, labels, n)
		return nil
	})
	if err != nil {
		return fmt.Errorf("count impressions: %w", err)
	}
	counters.FinishCounts()
	err = db.eachShownUser(ctx, m, func(_ int, s *dataset.Sequence, x *impressions) error {
		counters.Measure(s, &x.UserImpressions)
		return nil
	})
	counters.FinishScales()
	return err
}

// eachShownUser calls f for all users with impressions, in order.
func (db *database) eachShownUser(ctx context.Context, m *dataset.Meta, f func(user int, s *dataset.Sequence, x *impressions) error) error {
	chunks, err := db.divideUsers(ctx)
	if err != nil {
		return err
	}
	for _, c := range chunks {
		all, err := db.readImpressions(ctx, c)
		if err != nil {
			return err
		}
		user, next := c.first, 0
		err = db.eachUserOf(ctx, m, c, func(s dataset.Sequence) error {
			first := next
			for next < len(all.user) && int(all.user[next]) == user {
				next++
			}
			user++
			if first == next {
				return nil
			}
			return f(user-1, &s, all.slice(first, next))
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// readImpressions reads the impressions of some users.
func (db *database) readImpressions(ctx context.Context, c chunk) (*impressions, error) {
	x := &impressions{}
	var user, item, surface, labels int32
	var t, request, chunk int64
	query := fmt.Sprintf("SELECT u, t, request, chunk, i, s, l FROM requests WHERE u BETWEEN %d AND %d", c.first, c.last)
	err := db.queryRows(ctx, query, []any{&user, &t, &request, &chunk, &item, &surface, &labels}, func() error {
		x.Item, x.Labels, x.TimeMS = append(x.Item, item), append(x.Labels, labels), append(x.TimeMS, t)
		x.user, x.surface, x.request, x.chunk = append(x.user, user), append(x.surface, surface), append(x.request, request), append(x.chunk, chunk)
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("read impressions: %w", err)
	}
	return x, nil
}

// slice returns the impressions from first to before end.
func (x *impressions) slice(first, end int) *impressions {
	return &impressions{
		UserImpressions: dataset.UserImpressions{Item: x.Item[first:end], Labels: x.Labels[first:end], TimeMS: x.TimeMS[first:end]},
		user:            x.user[first:end], surface: x.surface[first:end], request: x.request[first:end], chunk: x.chunk[first:end],
	}
}

// writeRequests writes the requests of a user, with the user's PinnerSage vectors.
func (x *impressions) writeRequests(w *dataset.RequestWriter, user int, s *dataset.Sequence, items dataset.Vectors, positive []bool) error {
	perItem, day, vector := len(x.counters)/len(x.Item), int64(math.MinInt64), []float32(nil)
	for first, end := 0, 0; first < len(x.Item); first = end {
		for end < len(x.Item) && x.request[end] == x.request[first] {
			end++
		}
		if d := x.TimeMS[first] / dayMS; d != day {
			day, vector = d, s.SageVector(x.TimeMS[first], items, positive)
		}
		err := w.Add(&dataset.Request{
			User: user, TimeMS: x.TimeMS[first], Chunk: x.chunk[first], Item: x.Item[first:end], Surface: x.surface[first:end], Labels: x.Labels[first:end],
			Counters: x.counters[first*perItem : end*perItem], UserVectors: vector,
		})
		if err != nil {
			return err
		}
	}
	return nil
}
