package importer

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/impressions"
	"github.com/ringleader-dev/ringleader/internal/objection"
)

// checkLateImpressions objects if a ranker would find its labels among the users' last actions.
// With a waiver, the data set keeps a note for evaluate.
func (w *rankingWriter) checkLateImpressions(leak *impressions.LabelLeak) error {
	if !leak.IsLikely() {
		return nil
	}
	reason := fmt.Sprintf("for %d of %d impressions with a label, the log has the user's action on the item only before the request, "+
		"usually %v before it, so a ranker would read its own labels", leak.EarlyLabelled, leak.Labelled, time.Duration(leak.FindOffset(.5))*time.Second)
	if w.waivesLate {
		w.db.decide(w.o, "warning", "%s%s", strings.TrimPrefix(dataset.LabelLeakPrefix, "warning: "), reason)
		return nil
	}
	shift := w.o.RequestShift - time.Duration(leak.FindOffset(.99))*time.Second
	return w.o.Waivers.Check(objection.LateImpressions.Object(reason,
		fmt.Sprintf("if the clocks differ, correct the log with --time, and otherwise move the requests in front of these actions with --request-shift=%v", shift)))
}

// leastExpected is the number of expected labels from which none at all is no chance. Even if the
// day's true rate were half the usual one, that would happen less than once in a million days.
const leastExpected = 30

// checkVanishedLabels objects to each new day without a label that the old data set's rate expects.
func (w *rankingWriter) checkVanishedLabels(ctx context.Context) error {
	if !w.hasRows || w.source.Old == nil {
		return nil
	}
	was := w.source.Old.Meta().Ranking
	var found []objection.Objection
	for l, rate := range was.LabelRates {
		afterMS := w.table.oldLastMS
		if w.table.checkedMS != nil {
			afterMS = w.table.checkedMS[l]
		}
		query := fmt.Sprintf("SELECT min(t), count(*) FROM impressions WHERE t > %d AND l & (%d) = 0 GROUP BY t // %d HAVING bit_or(l) & %d = 0 ORDER BY 1",
			afterMS, impressions.UnknownBit(l), dayMS, 1<<l)
		var firstMS, rows int64
		err := w.db.queryRows(ctx, query, []any{&firstMS, &rows}, func() error {
			if expected := rate * float64(rows); expected >= leastExpected {
				found = append(found, objection.VanishedLabel.ObjectTo(was.Labels[l],
					fmt.Sprintf("none of the %d impressions of %s has this label, where the earlier days would give about %.0f", rows, formatDay(firstMS), expected),
					"repair that day's impressions, or leave them out"))
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return w.o.Waivers.Check(found...)
}
