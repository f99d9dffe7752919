package join

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/dataset/internal/duck"
	"github.com/ringleader-dev/ringleader/dataset/served"
	"github.com/ringleader-dev/ringleader/internal/spelling"
)

// OnlyType is the type of all actions of a log without types.
const OnlyType = "action"

// AnsweredSQL joins each row r of a page with its answer a.
const AnsweredSQL = "page_rows r JOIN answers a ON a.file = r.file AND a.sequence = r.sequence"

// seenSQL is AnsweredSQL for the pages that count.
const seenSQL = AnsweredSQL + " AND NOT a.is_repeat AND NOT a.is_preview AND a.u IS NOT NULL"

// LabelledSQL has the rows r and the answers a of the pages that count, with the labels x.l of each
// row. These are null if it has none.
var LabelledSQL = seenSQL + " LEFT JOIN labelled x ON x.page = a.rowid AND x.i = " + duck.WholeNumberSQL("r.item")

// Label is a window with all that its join needs.
type Label struct {
	served.Window
	Kinds []string // the action types, as the log spells them
	// CountFromMS is the time from which actions count in the label's Matches.
	CountFromMS int64
}

// FindLongest returns the length of the longest window.
func FindLongest(windows []served.Window) (ms int64) {
	for _, w := range windows {
		ms = max(ms, w.MS)
	}
	return ms
}

// FindTypes returns the action types that give a window's label, and a name that none of the known
// types has. Names ignore case. The only type of a log without types gives the only label.
func FindTypes(w served.Window, labels int, known []string) (types []string, unknown string) {
	names := w.Types
	if len(names) == 0 {
		if names = []string{w.Label}; labels == 1 && slices.Equal(known, []string{OnlyType}) {
			return known, ""
		}
	}
	for _, name := range names {
		found := spelling.FindType(name, known, slices.Repeat([]bool{true}, len(known)))
		if types = append(types, found); !slices.Contains(known, found) {
			unknown = name
		}
	}
	return types, unknown
}

// kindSQL is true for the actions of the label's types.
func (l *Label) kindSQL() string {
	var quoted []string
	for _, kind := range l.Kinds {
		quoted = append(quoted, duck.QuoteText(kind))
	}
	return "kind IN (" + strings.Join(quoted, ", ") + ")"
}

// Outcome is what the join has found out about the actions of a label, from the first page on.
type Outcome struct {
	Matches []served.Matches // by source
	// HasPosted says that clients post such actions, and HasOwn that the data set has some which no
	// client has posted.
	HasPosted, HasOwn bool
}

// LabelPages creates owned and labelled, and returns an outcome for each label.
//
// An action labels one page within its window: the one that it names, or else the user's last one
// with its item. The named page may also be later than the action, since clocks differ. It may
// be another user's if no other page has its id, because visitors log in between a page and a
// purchase.
func (t *Tables) LabelPages(ctx context.Context, labels []Label) ([]Outcome, error) {
	err := t.db.Exec(ctx,
		`CREATE TABLE owners AS SELECT request, any_value(u) AS u FROM answers SEMI JOIN acted USING (request)
			WHERE NOT is_repeat GROUP BY request HAVING count(*) = 1`,
		"CREATE VIEW owned AS SELECT x.*, coalesce(o.u, x.u) AS owner FROM acted x LEFT JOIN owners o USING (request)",
		`CREATE TABLE chances AS SELECT * FROM (SELECT a.rowid AS page, a.u, a.t, a.received_us, a.request, `+duck.WholeNumberSQL("r.item")+` AS i FROM `+seenSQL+`)
			SEMI JOIN (SELECT unnest([u, owner]) AS u, i FROM owned) USING (u, i)`,
		"CREATE TABLE last_chances AS SELECT u, i, t, arg_max(page, request) AS page, min(received_us) AS received_us FROM chances GROUP BY u, i, t",
		"CREATE TABLE label_bits(page BIGINT, i VARCHAR, l BIGINT)")
	if err != nil {
		return nil, err
	}
	outcomes := make([]Outcome, len(labels))
	for l := range labels {
		err := t.db.Exec(ctx, "CREATE OR REPLACE TABLE matched AS "+labels[l].matchSQL(),
			fmt.Sprintf("INSERT INTO label_bits SELECT page, i, %d FROM matched WHERE page IS NOT NULL", 1<<l))
		if err == nil {
			outcomes[l], err = t.countMatches(ctx, labels[l].CountFromMS)
		}
		if err != nil {
			return nil, err
		}
	}
	return outcomes, t.db.Exec(ctx, "CREATE TABLE labelled AS SELECT page, i, bit_or(l) AS l FROM label_bits GROUP BY page, i",
		"DROP TABLE chances", "DROP TABLE last_chances", "DROP TABLE label_bits", "DROP TABLE matched")
}

// matchSQL gives each action of the label its page, and the time since the user's last page with
// the item, and until the next one.
//
// A posted action is in the shop's own log too, where it lacks its request and has another time.
// Each join finds at most one row, or it would pair all actions of a busy user with each other.
func (l *Label) matchSQL() string {
	return fmt.Sprintf(`WITH sent AS (FROM owned WHERE is_posted AND %[2]s),
		originals AS (FROM sent UNION ALL
			SELECT x.* FROM (FROM owned WHERE NOT is_posted AND %[2]s) x
			ASOF LEFT JOIN sent p ON p.u = x.u AND p.i = x.i AND p.kind = x.kind AND x.last_t + %[1]d > p.t
			WHERE p.t IS NULL OR x.t - p.last_t >= %[1]d)
		SELECT coalesce(named.page, CASE WHEN x.t - last.t < %[1]d THEN last.page END) AS page, x.i, x.last_t, x.is_posted,
			named.page IS NOT NULL AS is_named, x.t - last.t AS since_ms,
			CASE WHEN NOT x.is_posted OR x.received_us > next.received_us THEN next.t - x.last_t END AS until_ms
		FROM originals x
		LEFT JOIN chances named ON named.u = x.owner AND named.i = x.i AND named.request = x.request
			AND x.t - named.t < %[1]d AND named.t - x.last_t < %[1]d
		ASOF LEFT JOIN last_chances last ON last.u = x.u AND last.i = x.i AND x.last_t >= last.t
		ASOF LEFT JOIN last_chances next ON next.u = x.u AND next.i = x.i AND x.last_t < next.t`, l.MS, l.kindSQL())
}

// countMatches reads the table matched.
func (t *Tables) countMatches(ctx context.Context, fromMS int64) (o Outcome, _ error) {
	query := fmt.Sprintf(`SELECT is_posted, count(*) FILTER (counts), count(*) FILTER (counts AND page IS NULL), count(*) FILTER (counts AND is_early),
			count(*) FILTER (counts AND NOT is_early AND NOT is_named AND (page IS NOT NULL OR since_ms < %[2]d)),
			coalesce(median(until_ms / 1000) FILTER (counts AND is_early), 0)
		FROM (SELECT *, last_t >= %[1]d AS counts, coalesce(page IS NULL AND until_ms < least(since_ms, %[2]d), false) AS is_early
			FROM matched WHERE last_t >= (SELECT min(t) FROM answers) OR page IS NOT NULL)
		GROUP BY is_posted ORDER BY is_posted`, fromMS, dayMS)
	var m served.Matches
	err := t.db.QueryRows(ctx, query, []any{&m.IsPosted, &m.Actions, &m.Unmatched, &m.Early, &m.Following, &m.EarlySeconds}, func() error {
		o.Matches = append(o.Matches, m)
		o.HasPosted = o.HasPosted || m.IsPosted
		o.HasOwn = o.HasOwn || !m.IsPosted
		return nil
	})
	return o, err
}
