package experiment

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/ringleader-dev/ringleader/dataset/served"
	"github.com/ringleader-dev/ringleader/internal/objection"
)

// Report is the result of an experiment.
type Report struct {
	Experiment string `json:"experiment"`
	served.Period
	EndMS  int64         `json:"end_ms"` // windows have closed up to this time
	Arms   []ArmReport   `json:"arms"`   // the control first
	Labels []LabelReport `json:"labels"`

	OtherPeriods []served.Period `json:"other_periods,omitempty"`
	// InterruptedPages have the same shares, but other shares have come between them and the
	// period.
	InterruptedPages int64 `json:"interrupted_pages"`
	UnassignedPages  int64 `json:"unassigned_pages"` // without a user, or with a named arm
	RepeatedPages    int64 `json:"repeated_pages"`
	LostRows         int64 `json:"lost_rows"`
	// Waived has the objections that the user has waived.
	Waived []objection.Objection `json:"waived,omitempty"`
}

// ArmReport says how many users an arm should have got, and has got.
type ArmReport struct {
	Name  string  `json:"name"`
	Share float64 `json:"share"` // in percent
	Users int64   `json:"users"`
}

// LabelReport has the figures of a label, for the users with a page whose window has closed.
type LabelReport struct {
	Label  string   `json:"label"`
	Window string   `json:"window"`
	Arms   []Figure `json:"arms"`
	// Of the Posted actions of all users since the period began, Unmatched ones label no page.
	Posted    int64 `json:"posted_actions"`
	Unmatched int64 `json:"unmatched_actions"`
	Cap       int64 `json:"cap"` // the most actions of one user that count in a lift
	// ValueCap is the same for the sum of a user's values. It is 0 if no user has any.
	ValueCap float64 `json:"value_cap,omitempty"`
	// UsesEarlierActions says that the lifts are adjusted for actions before the experiment.
	UsesEarlierActions bool `json:"uses_earlier_actions"`
}

// Figure has an arm's figures for a label.
type Figure struct {
	Arm         string  `json:"arm"`
	Users       int64   `json:"users"`
	Impressions int64   `json:"impressions"`
	Labelled    int64   `json:"labelled"` // impressions with the label
	Count       int64   `json:"count"`    // of all actions, also with items that were not shown
	CappedCount int64   `json:"capped_count"`
	PerUser     float64 `json:"per_user"`
	Rate        float64 `json:"rate"`
	// Lift and RateLift compare PerUser and Rate with the control, after capping each user. They
	// are nil for the control, and if either arm has too few labels.
	Lift     *Lift `json:"lift,omitempty"`
	RateLift *Lift `json:"rate_lift,omitempty"`
	// Value is nil if no user of any arm has a value.
	Value *ValueFigure `json:"value,omitempty"`
}

// CanCompare tells whether a period has users in the control and in another arm.
func CanCompare(p served.Period) bool {
	d, err := parseDesign("any", p.Shares)
	return err == nil && d.Arms[0].Share > 0 && slices.ContainsFunc(d.Arms[1:], func(a Arm) bool { return a.Share > 0 })
}

// NewReport computes the figures, or objects if a fault may have biased them.
func NewReport(c *served.ExperimentCounts, windows []served.Window, waivers objection.Waivers) (*Report, error) {
	d, err := parseDesign(c.Experiment, c.Shares)
	if err != nil {
		return nil, fmt.Errorf("the log has the shares %q: %w", c.Shares, err)
	}
	r := &Report{
		Experiment: c.Experiment, Period: c.Period, EndMS: c.EndMS, OtherPeriods: c.OtherPeriods,
		InterruptedPages: c.InterruptedPages, UnassignedPages: c.UnassignedPages, RepeatedPages: c.RepeatedPages, LostRows: c.LostRows,
	}
	counts := make([]served.ArmCounts, len(d.Arms))
	for i, arm := range d.Arms {
		if counts[i].Labels = make([][]served.UserGroup, len(windows)); c.Arms[arm.Name] != nil {
			counts[i] = *c.Arms[arm.Name]
		}
		r.Arms = append(r.Arms, ArmReport{arm.Name, arm.Share, counts[i].Users})
	}
	var early []objection.Objection
	for l, w := range windows {
		var arms [][]served.UserGroup
		for _, arm := range counts {
			arms = append(arms, arm.Labels[l])
		}
		label := reportLabel(d, w, arms)
		if l < len(c.Matches) {
			label.Unmatched, label.Posted = served.CountUnmatched(c.Matches[l])
			early = append(early, served.FindEarlyActions(w.Label, c.Matches[l])...)
		}
		r.Labels = append(r.Labels, label)
	}
	r.Waived = slices.Concat(findMixedShares(c), r.findUnequalShares(), findFailures(d, counts), findLoss(c), r.findSplitUsers(c), early)
	return r, waivers.Check(r.Waived...)
}

func reportLabel(d *Design, w served.Window, arms [][]served.UserGroup) LabelReport {
	caps := findCaps(arms)
	label := LabelReport{Label: w.Label, Window: w.String(), Cap: caps.actions}
	for i, groups := range arms {
		f := Figure{Arm: d.Arms[i].Name}
		for _, g := range groups {
			f.Users += g.Users
			f.Count += g.Users * g.Actions
			f.CappedCount += g.Users * min(g.Actions, caps.actions)
			f.Impressions += g.Users * g.Impressions
			f.Labelled += g.Users * g.Labelled
			label.UsesEarlierActions = label.UsesEarlierActions || g.EarlierActions > 0
		}
		f.PerUser, f.Rate = float64(f.Count)/float64(max(f.Users, 1)), float64(f.Labelled)/float64(max(f.Impressions, 1))
		if i > 0 {
			f.Lift = compareArms(caps.perUser, groups, arms[0])
			f.RateLift = compareArms(caps.perImpression, groups, arms[0])
		}
		label.Arms = append(label.Arms, f)
	}
	label.addValues(arms)
	return label
}

// falseAlarms bounds the share of sound experiments to which findUnequalShares objects.
const falseAlarms = 1e-3

// findUnequalShares objects if chance cannot explain an arm's number of users. Chernoff's bound
// holds for any number of users, and for tiny shares.
func (r *Report) findUnequalShares() []objection.Objection {
	var all float64
	for _, arm := range r.Arms {
		all += float64(arm.Users)
	}
	surprise := func(users, expected float64) float64 {
		if users == 0 {
			return 0
		}
		return users * math.Log(users/expected)
	}
	for _, arm := range r.Arms {
		users, expected := float64(arm.Users), all*arm.Share/100
		if surprise(users, expected)+surprise(all-users, all-expected) > math.Log(2*float64(len(r.Arms))/falseAlarms) {
			return []objection.Objection{objection.UnequalShares.Object(
				fmt.Sprintf("the arm %s has %d of %.0f users, where its share of %g %% would give about %.0f, so the arms' users are not alike", arm.Name, arm.Users, all, arm.Share, expected),
				"look for requests that fail or time out in only one arm, and choose a time without that fault with --from and --until")}
		}
	}
	return nil
}

// findMixedShares objects if servers with different shares have run side by side for most of the
// time. Users then change their arm from one request to the next.
func findMixedShares(c *served.ExperimentCounts) []objection.Objection {
	const fewStretches = 10 // as many as changes of the shares, and changes back, may explain
	if c.Stretches <= fewStretches || c.InterruptedPages <= c.Pages {
		return nil
	}
	return []objection.Objection{objection.UnequalShares.Object(
		fmt.Sprintf("answers with other shares or policies interrupt those with %s %d times, so users have changed their arm from server to server", c.Shares, c.Stretches-1),
		"give all servers the same arms and shares, and choose the time since then with --from")}
}

// findFailures objects if the share of failed requests differs between an arm and the control, by
// more than a percentage point and by more than chance explains.
func findFailures(d *Design, counts []served.ArmCounts) []objection.Objection {
	const leastDifference, leastDeviations = .01, 4
	measure := func(c served.ArmCounts) (share, variance float64) {
		all := float64(max(c.Pages+c.FailedRequests, 1))
		share = float64(c.FailedRequests) / all
		return share, share * (1 - share) / all
	}
	ofControl, controlVariance := measure(counts[0])
	for i, c := range counts {
		share, variance := measure(c)
		if difference := math.Abs(share - ofControl); c.Pages > 0 && difference > max(leastDifference, leastDeviations*math.Sqrt(variance+controlVariance)) {
			return []objection.Objection{objection.FailedRequests.Object(
				fmt.Sprintf("%.1f %% of the requests of the arm %s have failed or timed out, against %.1f %% of the control's, and the log lacks what these users saw instead",
					100*share, d.Arms[i].Name, 100*ofControl),
				"give the servers more capacity or a longer --deadline, and choose the time since then with --from")}
		}
	}
	return nil
}

// findLoss objects to a loss of more than one row in a hundred.
func findLoss(c *served.ExperimentCounts) []objection.Objection {
	if 100*c.LostRows <= c.Rows+c.LostRows {
		return nil
	}
	return []objection.Objection{objection.LostRows.Object(
		fmt.Sprintf("the servers could not write %d of the period's %d rows, so users, pages and labels are missing", c.LostRows, c.Rows+c.LostRows),
		"choose a time without that fault with --from and --until; the servers' files in the log's folder status have its times")}
}

// findSplitUsers objects if more than one action in a hundred may be missing from its arm.
// The arm whose pages are named more often would win.
func (r *Report) findSplitUsers(c *served.ExperimentCounts) []objection.Objection {
	for l, strays := range c.StrayActions {
		var count int64
		for _, f := range r.Labels[l].Arms {
			count += f.Count
		}
		if 100*strays > count {
			return []objection.Objection{objection.SplitUsers.Object(
				fmt.Sprintf("users get pages under one id and act under another, as after a login, so the arms may lack %d actions of %s that name no page, beside the %d that count",
					strays, r.Labels[l].Label, count),
				"post all of a user's actions under the id of her pages, or with the id of her last page as request, and choose the time since then with --from")}
		}
	}
	return nil
}

func formatTime(ms int64) string { return time.UnixMilli(ms).UTC().Format("2006-01-02 15:04") }
