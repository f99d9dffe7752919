package importer

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/internal/duck"
	"github.com/ringleader-dev/ringleader/internal/printable"
)

// chooseCut sets the data set's cut.
func (db *database) chooseCut(ctx context.Context, o *Options, m *dataset.Meta) (err error) {
	first, last := db.firstMS, db.lastMS
	if o.Split == SplitLeaveOneOut {
		m.CutMS, m.EvalDays = last, defaultEvalDays // planLeaveOneOut moves the cut
		return nil
	}
	traffic, err := db.findTraffic(ctx, o)
	if err != nil {
		return err
	}
	if o.Cut == "" || o.Cut == CutAtEnd {
		last = traffic.LastMS
	}
	if m.EvalDays == 0 && o.Cut != "" {
		m.EvalDays = defaultEvalDays
	} else if m.EvalDays == 0 {
		// A log that starts slowly keeps its whole length, unless the window would then take over a
		// third of its traffic.
		if m.EvalDays = chooseEvalDays(last - first); 3*m.EvalDays*dayMS > float64(last-traffic.FirstMS) {
			m.EvalDays = chooseEvalDays(last - traffic.FirstMS)
		}
	}
	if o.Cut == CutAtEnd {
		m.CutMS = last
		db.decide(o, "cut", "%s (the last action), no evaluation", formatTime(last))
		return nil
	}
	m.CutMS = last - int64(m.EvalDays*dayMS)
	from := "the evaluation window before the last action"
	if o.Cut != "" {
		from = "given"
		if m.CutMS, err = ParseTime(o.Cut); err != nil {
			return fmt.Errorf("cut: %w", err)
		}
	}
	db.decide(o, "cut", "%s (%s), evaluation on %g days after it", formatTime(m.CutMS), from, m.EvalDays)
	if m.CutMS < first || m.CutMS > last || m.CutMS == last && (traffic.After == 0 || o.Cut == "") {
		return fmt.Errorf("cut %s: want a time from the first action, %s, to before the last action, %s, so that there are actions for training and for evaluation; or %s, to train on all",
			formatTime(m.CutMS), formatTime(first), formatTime(last), CutAtEnd)
	}
	return nil
}

// defaultEvalDays is the evaluation window of logs of at least four times this length. Shorter logs
// have a quarter of their length.
const defaultEvalDays = 14

// chooseEvalDays returns a whole number of hours.
func chooseEvalDays(lengthMS int64) float64 {
	return min(max(math.Floor(float64(lengthMS)/dayMS*24/4), 1)/24, defaultEvalDays)
}

// Limits of the vocabularies.
const (
	maxTypes    = 1000
	maxSurfaces = 10000
)

func formatTime(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.RFC3339) }

// choosePositives checks the given positive types against the types in the data.
func (db *database) choosePositives(ctx context.Context, o *Options) ([]string, error) {
	types, err := db.QueryTexts(ctx, "SELECT DISTINCT a FROM uses ORDER BY a")
	if err != nil {
		return nil, err
	}
	have := printable.Escape(strings.Join(types[:min(len(types), 50)], ", "))
	if len(types) > maxTypes {
		return nil, fmt.Errorf("action: %d different values, such as %s: want at most %d", len(types), have, maxTypes)
	}
	positive := o.Positive
	if len(positive) == 0 {
		if len(types) > 1 {
			return nil, fmt.Errorf("positive: want at least one of the action types %s", have)
		}
		positive = types
	}
	for _, p := range positive {
		if !slices.Contains(types, p) {
			return nil, fmt.Errorf("positive %q: want one of the action types in the data: %s", p, have)
		}
	}
	return positive, nil
}

// numberSQL returns the query that numbers the different values of a column, in the order of their
// bytes. Its columns are idx and id.
func numberSQL(column, relation string) string {
	return fmt.Sprintf(`SELECT CAST(row_number() OVER (ORDER BY id) - 1 AS INTEGER) AS idx, id
		FROM (SELECT DISTINCT CAST(%s AS VARCHAR) AS id FROM %s)`, column, relation)
}

// makeCatalogue creates the tables items, types and surfaces with numberSQL, and the tables of
// sortActions.
func (db *database) makeCatalogue(ctx context.Context, o *Options, m *dataset.Meta, positive []string) error {
	var quoted []string
	for _, p := range positive {
		quoted = append(quoted, duck.QuoteText(p))
	}
	where := fmt.Sprintf("WHERE t <= %d AND a IN (%s)", m.CutMS, strings.Join(quoted, ", "))
	chosen := "uses " + where
	if o.MinItemUsers > 1 {
		chosen = fmt.Sprintf("actions %s GROUP BY i HAVING count(DISTINCT u) >= %d", where, o.MinItemUsers)
	}
	if o.AllItems || o.Split == SplitLeaveOneOut {
		chosen = "uses"
	}
	if err := db.Exec(ctx, "CREATE TABLE items AS "+numberSQL("i", chosen)); err != nil {
		return fmt.Errorf("make catalogue: %w", err)
	}
	if o.AllItems {
		if err := db.addListedItems(ctx, o); err != nil {
			return err
		}
	}
	if o.Vectors != "" && o.SkipBad {
		if err := db.dropItemsWithoutVector(ctx, o); err != nil {
			return err
		}
	}
	err := db.Exec(ctx,
		"CREATE TABLE types AS "+numberSQL("a", "uses SEMI JOIN items ON items.id = i"),
		"CREATE TABLE surfaces AS "+numberSQL("s", "uses SEMI JOIN items ON items.id = i"))
	if err != nil {
		return fmt.Errorf("make catalogue: %w", err)
	}
	if err := db.sortActions(ctx, o, m); err != nil {
		return fmt.Errorf("sort actions: %w", err)
	}
	var left, latest int64
	query := "SELECT count(*), coalesce(max(t), 0), (SELECT count(*) FROM sorted) FROM (FROM sorted" +
		withoutRepeats(m) + ")"
	if err := db.QueryRow(ctx, query, &m.Actions, &latest, &left); err != nil {
		return err
	}
	if left == 0 {
		return fmt.Errorf("no item has positive actions of at least %d users up to the cut %s", o.MinItemUsers, formatTime(m.CutMS))
	}
	if o.Cut == CutAtEnd {
		m.CutMS = min(m.CutMS, latest) // later actions are on items without a positive one
	}
	if latest < m.CutMS {
		return fmt.Errorf("cut %s: all actions after it are on items without positive actions of at least %d users before it: want a later time with the option cut, or fewer eval-days, so that the catalogue has the items of that time",
			formatTime(m.CutMS), o.MinItemUsers)
	}
	db.describeRows(o, left-m.Actions)
	if err := db.describeUsers(ctx, o); err != nil {
		return err
	}
	if err := db.describeAlike(ctx, o, "user", "item", "type", "surface"); err != nil {
		return err
	}
	return db.describeLists(ctx, o)
}

// addListedItems adds the items of the files of texts and vectors to the table items.
func (db *database) addListedItems(ctx context.Context, o *Options) error {
	if err := db.loadItemFiles(ctx, o); err != nil {
		return err
	}
	all := "(SELECT id FROM items UNION " + listedSQL(o.Items != "", o.Vectors != "") + ")"
	return db.Exec(ctx, "CREATE OR REPLACE TABLE items AS "+numberSQL("id", all))
}

// describeLists reports items that are probably lists, such as N12 N7 N31.
func (db *database) describeLists(ctx context.Context, o *Options) error {
	var lists, all int64
	var example string
	query := `SELECT count(*) FILTER (is_list), count(*), coalesce(min(id) FILTER (is_list), '') FROM (
		SELECT id, regexp_full_match(id, '[A-Za-z]{0,4}[0-9]+([ ,;|][A-Za-z]{0,4}[0-9]+)+') AS is_list FROM items)`
	if err := db.QueryRow(ctx, query, &lists, &all, &example); err != nil || 2*lists <= all {
		return err
	}
	db.decide(o, "lists", "is %q one item? %d of %d items look like lists; a query in the option sql makes a row for each element, with unnest(string_split(column, ' '))", example, lists, all)
	return nil
}

// describeUsers reports users that are left out, and a user who is probably a marker such as
// "guest".
func (db *database) describeUsers(ctx context.Context, o *Options) error {
	var users, actions, median, most, before, all int64
	var id string
	query := `SELECT count(*), CAST(sum(n) AS BIGINT), quantile_disc(n, 0.5), max(n), min_by(id, (-n, id)),
		(SELECT count(*) FROM visitors), (SELECT CAST(sum(n) AS BIGINT) FROM visitors) FROM users`
	if err := db.QueryRow(ctx, query, &users, &actions, &median, &most, &id, &before, &all); err != nil {
		return err
	}
	suspect := ""
	if 20*most >= actions && most >= 4*median || users == 1 {
		suspect = fmt.Sprintf("; is %q a user? It has %.0f %% of all actions, and the option where can leave it out", id, 100*float64(most)/float64(actions))
	}
	db.decide(o, "users", "%d; left out: %d users who only have actions on items outside the catalogue; all actions on such items: %d%s", users, before-users, all-actions, suspect)
	return nil
}

// readVocabularies reads the action types and surfaces.
func (db *database) readVocabularies(ctx context.Context, o *Options, m *dataset.Meta, positive []string) (err error) {
	if m.Types, err = db.QueryTexts(ctx, "SELECT id FROM types ORDER BY idx"); err != nil {
		return err
	}
	for _, t := range m.Types {
		m.Positive = append(m.Positive, slices.Contains(positive, t))
	}
	if o.Surface != "" {
		if m.Surfaces, err = db.QueryTexts(ctx, "SELECT id FROM surfaces ORDER BY idx"); err != nil {
			return err
		}
		if len(m.Surfaces) > maxSurfaces {
			return fmt.Errorf("surface: %d different values: want at most %d", len(m.Surfaces), maxSurfaces)
		}
	}
	return nil
}
