package join

import (
	"context"
	"errors"
	"fmt"

	"github.com/ringleader-dev/ringleader/dataset/internal/duck"
	"github.com/ringleader-dev/ringleader/dataset/served"
)

// This file counts what each user of an experiment has done.

// earlierMS is the time before an experiment in which its users' activity is counted.
const earlierMS = 28 * dayMS

// memberSQL is true for the answers a of the period.
func (c *experimentCounter) memberSQL() string {
	return fmt.Sprintf("%s AND a.shares = %s AND a.policies = %s AND a.%s",
		c.assignedSQL(), duck.QuoteText(c.Shares), duck.QuoteText(c.Policies), c.periodSQL())
}

// countUsers fills in the users and the labels of c.Arms.
func (c *experimentCounter) countUsers(ctx context.Context) error {
	known, err := c.db.QueryTexts(ctx, "SELECT DISTINCT kind FROM acted ORDER BY kind")
	if err != nil {
		return err
	}
	var labels []Label
	var columns string
	for l, w := range c.o.Windows {
		found, _ := FindTypes(w, len(c.o.Windows), known) // nobody may have bought anything yet
		labels = append(labels, Label{w, found, c.FromMS})
		columns += fmt.Sprintf(", count(*) FILTER (a.t <= %[2]d AND x.l & %[3]d <> 0) AS labelled%[1]d, count(*) FILTER (a.t <= %[2]d) AS impressions%[1]d",
			l, c.EndMS-w.MS, 1<<l)
	}
	outcomes, err := c.LabelPages(ctx, labels)
	if err != nil {
		return err
	}
	err = c.db.Exec(ctx,
		fmt.Sprintf("CREATE TABLE members AS SELECT a.arm, a.u, min(a.t) AS first_ms%s FROM %s WHERE %s GROUP BY a.arm, a.u", columns, LabelledSQL, c.memberSQL()),
		// A page that several other ids name has been shared or cached, and is no login.
		"CREATE TABLE logins AS SELECT request, any_value(u) AS u FROM owned WHERE owner <> u GROUP BY request HAVING count(DISTINCT u) = 1",
		// A client may post an action twice. Decimals have the same sum in any order.
		fmt.Sprintf(`CREATE TABLE deeds AS SELECT doer AS u, x.t, max(x.last_t) AS last_t, kind, bool_or(named.u IS NOT NULL) AS names_page, bool_or(doer <> x.u) AS is_login, bool_or(%s) AS is_earlier,
				CAST(max(value) AS DECIMAL(38, 9)) AS value
			FROM (SELECT x.*, if(l.u IS NULL, x.u, owner) AS doer FROM owned x LEFT JOIN logins l USING (request, u)) x
			LEFT JOIN (SELECT u, request FROM answers a WHERE %s) named ON named.u = x.doer AND named.request = x.request
			GROUP BY doer, i, x.t, kind`, c.isEarlierSQL(), c.memberSQL()))
	if err != nil {
		return err
	}
	c.StrayActions = make([]int64, len(labels))
	for l, w := range c.o.Windows {
		c.Matches = append(c.Matches, outcomes[l].Matches)
		endMS := min(min(c.LastMS, c.lastUS/1000)+w.MS, c.EndMS)
		if err := errors.Join(c.groupUsers(ctx, l, labels[l].kindSQL(), endMS), c.countStrays(ctx, l, labels[l].kindSQL(), endMS)); err != nil {
			return err
		}
	}
	var arm string
	var users int64
	return c.db.QueryRows(ctx, "SELECT arm, count(*) FROM members GROUP BY arm", []any{&arm, &users}, func() error {
		c.Arms[arm].Users = users
		return nil
	})
}

// isEarlierSQL is true for the actions x that no arm can have caused, under any shares. Only the
// servers' clocks tell that, and only the whole log shows when the experiment began.
func (c *experimentCounter) isEarlierSQL() string {
	if c.o.FromMS != 0 {
		return "false"
	}
	return fmt.Sprintf("(SELECT min(received_us) FROM answers WHERE shares IS NOT NULL AND experiment = %s) - x.received_us BETWEEN 1 AND %d",
		duck.QuoteText(c.Experiment), 1000*earlierMS)
}

// countStrays estimates the actions that logins hide. They name no page, and their ids have logged
// in or have no page. Every shop also has buyers who see no page, so the estimate is at most the
// actions that logins have brought to the arms.
func (c *experimentCounter) countStrays(ctx context.Context, label int, isOfLabel string, endMS int64) error {
	query := fmt.Sprintf(`SELECT least(count(*) FILTER (is_login AND names_page),
			count(*) FILTER (NOT names_page AND (u IN (SELECT u FROM logins) OR u NOT IN (SELECT u FROM members))))
		FROM deeds WHERE %s AND t >= %d AND t < %d`, isOfLabel, c.FromMS, endMS)
	return c.db.QueryRow(ctx, query, &c.StrayActions[label])
}

// groupUsers counts the actions of a label before endMS. The order of the groups is fixed, and so
// is the rounding of their sums.
func (c *experimentCounter) groupUsers(ctx context.Context, label int, isOfLabel string, endMS int64) error {
	counts := fmt.Sprintf("d.t < %d AND (d.last_t >= first_ms OR names_page)", endMS)
	query := fmt.Sprintf(`SELECT *, count(*) FROM (
			SELECT arm, count(*) FILTER (%[2]s), count(*) FILTER (is_earlier), impressions%[1]d, labelled%[1]d,
				CAST(coalesce(sum(value) FILTER (%[2]s), 0) AS DOUBLE), CAST(coalesce(sum(value) FILTER (is_earlier), 0) AS DOUBLE)
			FROM members m LEFT JOIN (FROM deeds WHERE %[3]s) d ON d.u = m.u
			WHERE impressions%[1]d > 0 GROUP BY arm, m.u, impressions%[1]d, labelled%[1]d)
		GROUP BY ALL ORDER BY ALL`, label, counts, isOfLabel)
	var arm string
	var g served.UserGroup
	return c.db.QueryRows(ctx, query, []any{&arm, &g.Actions, &g.EarlierActions, &g.Impressions, &g.Labelled, &g.Value, &g.EarlierValue, &g.Users}, func() error {
		c.Arms[arm].Labels[label] = append(c.Arms[arm].Labels[label], g)
		return nil
	})
}
