package join

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"time"

	"github.com/ringleader-dev/ringleader/dataset/internal/duck"
	"github.com/ringleader-dev/ringleader/dataset/served"
	"github.com/ringleader-dev/ringleader/internal/scratch"
)

// ExperimentOptions are the options of CountExperiment.
type ExperimentOptions struct {
	Log        *Log
	Windows    []served.Window
	Experiment string // empty: the newest one
	// Only the rows from FromMS to before EndMS count. An EndMS of 0 is the time of the newest row.
	FromMS, EndMS int64
	Now           time.Time // no row counts, and no window closes, beyond it
	// IsUsable tells whether the shares of a period allow a comparison.
	IsUsable func(served.Period) bool
}

// CountExperiment counts the users and the labels of each arm, in the newest usable period.
func CountExperiment(ctx context.Context, o ExperimentOptions) (_ *served.ExperimentCounts, err error) {
	listing, err := o.Log.List(ctx)
	if err != nil {
		return nil, err
	}
	work, err := scratch.CreateTemp("ringleader-experiment-")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, work.Remove()) }()
	db, err := duck.Open(ctx, duck.Settings{Dir: work.Path, CopiesDir: filepath.Join(work.Path, "served") + "/"})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	c := &experimentCounter{o: o}
	if c.Tables, err = NewTables(ctx, db, work.Path, listing, nil); err != nil {
		return nil, err
	}
	for _, step := range []func(context.Context) error{
		c.readRows, c.chooseExperiment, c.fillPolicies, c.choosePeriod, c.findEnd, c.countLeftOut, c.countPages, c.countUsers,
	} {
		if err := step(ctx); err != nil {
			return nil, err
		}
	}
	return &c.ExperimentCounts, nil
}

// experimentCounter is one call of CountExperiment.
type experimentCounter struct {
	served.ExperimentCounts
	*Tables
	o ExperimentOptions
	// The period's first and last answer, by the servers' clocks. Clients can send any time.
	firstUS, lastUS int64
}

func (c *experimentCounter) readRows(ctx context.Context) error {
	// An action at the beginning may belong to an earlier page.
	fromMS := c.o.FromMS - max(FindLongest(c.o.Windows), dayMS)
	endMS := min(cmp.Or(c.o.EndMS, math.MaxInt64), c.o.Now.UnixMilli())
	dates := slices.DeleteFunc(slices.Clone(c.listing.Dates), func(d Date) bool { return d.StartMS+dayMS <= fromMS || d.StartMS >= endMS })
	if !slices.ContainsFunc(dates, func(d Date) bool { return d.HasPages }) {
		return fmt.Errorf("%s has no page in this time: want other values of from and until", c.o.Log.Store.URL())
	}
	if err := c.ReadDates(ctx, dates); err != nil {
		return err
	}
	return c.FindAnswers(ctx, endMS)
}

func (c *experimentCounter) chooseExperiment(ctx context.Context) error {
	names, err := c.db.QueryTexts(ctx, fmt.Sprintf(
		"SELECT experiment FROM answers WHERE shares IS NOT NULL AND t >= %d GROUP BY ALL ORDER BY max(received_us) DESC, experiment", c.o.FromMS))
	switch {
	case err != nil:
		return err
	case len(names) == 0:
		return fmt.Errorf("%s has no page of an experiment in this time: want the log of `ringleader serve --experiment`, whose requests have a user and name no arm", c.o.Log.Store.URL())
	case c.o.Experiment != "" && !slices.Contains(names, c.o.Experiment):
		return fmt.Errorf("experiment %q: want one of %.500q", c.o.Experiment, names)
	}
	c.Experiment = cmp.Or(c.o.Experiment, names[0])
	return nil
}

// assignedSQL is true for the answers a whose arm the experiment has drawn.
func (c *experimentCounter) assignedSQL() string {
	return fmt.Sprintf("a.experiment = %s AND a.shares IS NOT NULL AND NOT a.is_repeat AND a.t >= %d", duck.QuoteText(c.Experiment), c.o.FromMS)
}

// fillPolicies gives the answers of servers from before 0.15 the experiment's first logged
// policies, so that an upgrade does not end its period.
func (c *experimentCounter) fillPolicies(ctx context.Context) error {
	first := "SELECT arg_min(policies, received_us) FROM answers a WHERE " + c.assignedSQL()
	return c.db.Exec(ctx, "UPDATE answers SET policies = coalesce(("+first+"), '') WHERE policies IS NULL")
}

// choosePeriod takes the newest usable shares and policies, and their longest stretch of answers
// without one of others. While servers are restarted one by one, there are many short stretches.
func (c *experimentCounter) choosePeriod(ctx context.Context) error {
	var row served.Period
	var pages, allPages, stretches, firstUS, lastUS int64
	query := `SELECT shares, policies, min(t), max(t), count(*), CAST(sum(count(*)) OVER same AS BIGINT), count(*) OVER same, min(received_us), max(received_us)
		FROM (SELECT *, row_number() OVER (ORDER BY received_us, file, sequence) - row_number() OVER (PARTITION BY shares, policies ORDER BY received_us, file, sequence) AS stretch
			FROM answers a WHERE ` + c.assignedSQL() + `)
		GROUP BY shares, policies, stretch WINDOW same AS (PARTITION BY shares, policies)
		QUALIFY row_number() OVER (PARTITION BY shares, policies ORDER BY count(*) DESC, max(received_us) DESC) = 1
		ORDER BY max(max(received_us)) OVER (PARTITION BY shares, policies) DESC`
	err := c.db.QueryRows(ctx, query, []any{&row.Shares, &row.Policies, &row.FromMS, &row.LastMS, &pages, &allPages, &stretches, &firstUS, &lastUS}, func() error {
		if c.Shares != "" || !c.o.IsUsable(row) {
			c.OtherPeriods = append(c.OtherPeriods, row)
			return nil
		}
		c.Period, c.firstUS, c.lastUS = row, firstUS, lastUS
		c.Pages, c.InterruptedPages, c.Stretches = pages, allPages-pages, stretches
		return nil
	})
	if err == nil && c.Shares == "" {
		return fmt.Errorf("experiment %s has had only shares such as %s: want a time in which the control and another arm have users", c.Experiment, row.Shares)
	}
	return err
}

// findEnd lets no client's clock close a window before its time, and waits for the running servers.
func (c *experimentCounter) findEnd(ctx context.Context) error {
	if c.EndMS = c.o.EndMS; c.EndMS == 0 {
		query := "SELECT max(least(t, received_us // 1000)) + 1 FROM (SELECT t, received_us FROM answers UNION ALL SELECT t, received_us FROM acted)"
		if err := c.db.QueryRow(ctx, query, &c.EndMS); err != nil {
			return err
		}
	}
	c.EndMS = min(c.EndMS, served.FindWrittenMS(c.listing.Writers, c.o.Now))
	if !slices.ContainsFunc(c.o.Windows, func(w served.Window) bool { return c.FromMS+w.MS <= c.EndMS }) {
		return fmt.Errorf("no window has closed between the first page at %s and the end at %s: want shorter windows, or a later time as until if all actions have been posted",
			formatTime(c.FromMS), formatTime(c.EndMS))
	}
	return nil
}

func (c *experimentCounter) periodSQL() string {
	return fmt.Sprintf("received_us BETWEEN %d AND %d", c.firstUS, c.lastUS)
}

// countLeftOut also counts the rows that were lost while the period's last windows were open.
func (c *experimentCounter) countLeftOut(ctx context.Context) (err error) {
	closedUS := min(c.lastUS+1000*FindLongest(c.o.Windows), 1000*cmp.Or(c.o.EndMS, c.o.Now.UnixMilli()))
	if c.LostRows, err = c.CountLost(ctx, c.firstUS, max(c.lastUS, closedUS)); err != nil {
		return err
	}
	query := fmt.Sprintf(`SELECT count(*) FILTER (shares IS NULL AND NOT is_repeat), count(*) FILTER (is_repeat),
		(SELECT count(*) FROM %[2]s WHERE a.%[1]s) + (SELECT count(*) FROM acted WHERE %[1]s) FROM answers WHERE %[1]s`, c.periodSQL(), AnsweredSQL)
	return c.db.QueryRow(ctx, query, &c.UnassignedPages, &c.RepeatedPages, &c.Rows)
}

func (c *experimentCounter) countPages(ctx context.Context) error {
	c.Arms = map[string]*served.ArmCounts{}
	var arm string
	var pages, failed int64
	query := "SELECT arm, count(*), CAST(sum(failed_requests) AS BIGINT) FROM answers a WHERE " + c.memberSQL() + " GROUP BY arm"
	return c.db.QueryRows(ctx, query, []any{&arm, &pages, &failed}, func() error {
		c.Arms[arm] = &served.ArmCounts{Pages: pages, FailedRequests: failed, Labels: make([][]served.UserGroup, len(c.o.Windows))}
		return nil
	})
}
