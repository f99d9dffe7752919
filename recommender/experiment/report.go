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

// LabelReport has the figures of a label, from the pages whose window has closed.
type LabelReport struct {
	Label  string   `json:"label"`
	Window string   `json:"window"`
	Arms   []Figure `json:"arms"`
}

// Figure has an arm's figures for a label.
type Figure struct {
	Arm         string  `json:"arm"`
	Users       int64   `json:"users"`
	Impressions int64   `json:"impressions"`
	Count       int64   `json:"count"` // of the impressions with the label
	PerUser     float64 `json:"per_user"`
	Rate        float64 `json:"rate"`
	// Lift and RateLift compare PerUser and Rate with the control. They are nil for the control,
	// and if either arm has too few labels.
	Lift     *Lift `json:"lift,omitempty"`
	RateLift *Lift `json:"rate_lift,omitempty"`
}

// Lift is a relative change, in which .01 is 1 %.
type Lift struct {
	Estimate float64    `json:"estimate"`
	Interval [2]float64 `json:"interval_95"`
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
		if counts[i].Labels = make([]served.LabelSums, len(windows)); c.Arms[arm.Name] != nil {
			counts[i] = *c.Arms[arm.Name]
		}
		r.Arms = append(r.Arms, ArmReport{arm.Name, arm.Share, counts[i].Users})
	}
	for l, w := range windows {
		label := LabelReport{Label: w.Label, Window: w.String()}
		for i, arm := range d.Arms {
			sums := counts[i].Labels[l]
			f := Figure{Arm: arm.Name, Users: sums.Users, Impressions: int64(sums.Y), Count: int64(sums.X)}
			f.PerUser, f.Rate = sums.X/float64(max(sums.Users, 1)), sums.X/max(sums.Y, 1)
			if control := counts[0].Labels[l]; i > 0 {
				f.Lift, f.RateLift = compareRatios(perUser(sums), perUser(control)), compareRatios(sums, control)
			}
			label.Arms = append(label.Arms, f)
		}
		r.Labels = append(r.Labels, label)
	}
	r.Waived = slices.Concat(findMixedShares(c), r.findUnequalShares(), findFailures(d, counts), findLoss(c))
	return r, waivers.Check(r.Waived...)
}

// perUser returns the sums for a y of 1, so that their ratio is the count for each user.
func perUser(s served.LabelSums) served.LabelSums {
	s.Y, s.YY, s.XY = float64(s.Users), float64(s.Users), s.X
	return s
}

// leastCount is the number of labels, and of users, below which an interval would be unreliable.
const leastCount = 10

// compareRatios returns the lift of one arm's ratio X/Y over another's. Users are the independent
// units, so the delta method gives the variance of each ratio's logarithm from sums over users.
func compareRatios(arm, control served.LabelSums) *Lift {
	variance := 0.0
	for _, s := range []served.LabelSums{arm, control} {
		if s.X < leastCount || s.Users < leastCount {
			return nil
		}
		n := float64(s.Users)
		variance += max(0, s.XX/(s.X*s.X)-2*s.XY/(s.X*s.Y)+s.YY/(s.Y*s.Y)) * n / (n - 1)
	}
	const z95 = 1.959964
	ratio, spread := arm.X/arm.Y/(control.X/control.Y), math.Exp(z95*math.Sqrt(variance))
	return &Lift{ratio - 1, [2]float64{ratio/spread - 1, ratio*spread - 1}}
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
		fmt.Sprintf("answers with other shares interrupt those with %s %d times, so users have changed their arm from server to server", c.Shares, c.Stretches-1),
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
		"choose a time without that fault with --from and --until; the column lost_rows of the pages shows when it ended")}
}

func formatTime(ms int64) string { return time.UnixMilli(ms).UTC().Format("2006-01-02 15:04") }
