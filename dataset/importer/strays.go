package importer

import (
	"context"
	"fmt"

	"github.com/ringleader-dev/ringleader/dataset"
)

// findTraffic returns the span of the traffic in the table actions, and reports strays.
func (db *database) findTraffic(ctx context.Context, o *Options) (dataset.TrafficSpan, error) {
	var traffic dataset.Traffic
	var slot dataset.TrafficSlot
	query := fmt.Sprint("SELECT min(t), max(t), count(*), if(min(u) = max(u), min(u), '') FROM actions GROUP BY t // ", dataset.TrafficSlotMS)
	err := db.QueryRows(ctx, query, []any{&slot.FirstMS, &slot.LastMS, &slot.Actions, &slot.User}, func() error {
		traffic.AddSlot(slot)
		return nil
	})
	span := traffic.Span()
	if span.Before > 0 {
		db.decide(o, "strays", "%d rows from %s on come before the traffic, which begins at %s; is their clock wrong?",
			span.Before, formatTime(db.firstMS), formatTime(span.FirstMS))
	}
	if span.After > 0 {
		db.decide(o, "strays", "%s", describeStrays(span, db.lastMS))
	}
	return span, err
}

// findTrafficEnd does the same for the end of the old data set together with the new actions.
func (g *growth) findTrafficEnd(ctx context.Context, added []action, lastMS int64) (int64, error) {
	var traffic dataset.Traffic
	for i := range added {
		traffic.Add(added[i].user, added[i].timeMS)
	}
	err := g.eachKeptUser(ctx, func(s dataset.Sequence) error {
		traffic.Add(s.ID, s.TimeMS...)
		return nil
	})
	span := traffic.Span()
	if span.After > 0 {
		g.say("strays", "%s", describeStrays(span, lastMS))
	}
	return span.LastMS, err
}

func describeStrays(span dataset.TrafficSpan, lastMS int64) string {
	return fmt.Sprintf("%d rows up to %s are ahead of the traffic, which ends at %s; is their clock wrong? "+
		"They are kept, but do not count as the last action", span.After, formatTime(lastMS), formatTime(span.LastMS))
}
