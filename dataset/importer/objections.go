package importer

import (
	"fmt"
	"slices"
	"time"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/impressions"
	"github.com/ringleader-dev/ringleader/internal/objection"
)

// checkLeaks objects to each way in which a ranker would read its own labels. It returns those that
// are waived, with the leaks of the old data set, which may be nil. A leak is a lasting property of
// the logs, so its waiver holds for later days. lateRemedy says how to correct late impressions.
func checkLeaks(s *impressions.Outcome, old *dataset.Dataset, waivers objection.Waivers, lateRemedy string) (leaks []dataset.Leak, _ error) {
	var found []objection.Objection
	if late := &s.Leak; late.IsLikely() {
		reason := fmt.Sprintf("for %d of %d impressions with a label, the log has the user's action on the item only before the request, "+
			"usually %v before it, so a ranker would read its own labels", late.EarlyLabelled, late.Labelled, time.Duration(late.FindOffset(.5))*time.Second)
		found = append(found, objection.LateImpressions.Object(reason, lateRemedy))
	}
	for _, f := range s.Giveaways {
		reason := fmt.Sprintf("the feature %s alone explains %.0f%% of the variance of the label %s in %d impressions, so a ranker would read its own labels",
			f.Feature, 100*f.Explained, f.Label, f.Impressions)
		remedy := "if its value, or its being missing, is known only after the user has acted, import without it, or log it at the time of the request"
		found = append(found, objection.LeakingFeature.ObjectTo(f.Feature, reason, remedy))
	}
	if old != nil {
		leaks = new(old.Meta()).ListLeaks()
	}
	found = slices.DeleteFunc(found, func(o objection.Objection) bool {
		return slices.ContainsFunc(leaks, func(l dataset.Leak) bool { return l.Waiver == o.Name })
	})
	if err := waivers.Check(found...); err != nil {
		return nil, err
	}
	for _, o := range found {
		leaks = append(leaks, dataset.Leak{Waiver: o.Name, Reason: o.Reason})
	}
	return leaks, nil
}

// adviseShift returns the remedy for late impressions.
func (w *rankingWriter) adviseShift(late *impressions.LabelLeak) string {
	if w.readServed != nil {
		return "give the log's actions the times at which they happened, by the servers' clock; the option time can correct them"
	}
	shift := w.o.RequestShift - time.Duration(late.FindOffset(.99))*time.Second
	return fmt.Sprintf("if the clocks differ, correct the log with --time, and otherwise move the requests in front of these actions with --request-shift=%v", shift)
}
