package importer

import (
	"context"
	"fmt"
	"regexp"
	"strings"

	"github.com/ringleader-dev/ringleader/dataset/internal/duck"
)

// alikeSQL returns an expression with the same value for ids that people take for the same one,
// such as 7 and 007.0, Buy and buy, or an accent in the two forms of Unicode.
func alikeSQL(id string) string {
	// The cast is slow, above all if it fails. Whole numbers need none, and no number begins with a
	// letter, or has those of a hash.
	return fmt.Sprintf(`coalesce(CASE WHEN %[1]s >= 'A' THEN NULL
		WHEN regexp_full_match(%[1]s, '0*[1-9][0-9]{0,27}') THEN ltrim(%[1]s, '0') || '.0000000000'
		WHEN NOT regexp_matches(%[1]s, '[a-df-zA-DF-Z]') THEN CAST(TRY_CAST(%[1]s AS DECIMAL(38, 10)) AS VARCHAR) END,
		regexp_replace(lower(nfc_normalize(%[1]s)), '[\pZ\s\pC]+', '', 'g'))`, id)
}

// Whole numbers as spreadsheets format them: 1,234,567 and 12,34,567, also with the separators of
// other countries, and with decimals that are 0.
const (
	zeroDecimals    = `[.,]00?`
	formattedNumber = `-?(\d{1,3}(,\d\d)*([,.'’\pZ]\d{3})+(` + zeroDecimals + `)?|\d+,00?)`
)

// markedText matches an id that is marked as text for a spreadsheet: '007, or ="007".
const markedText = `^(?:'(.+)|="(.+)")$`

// alikeGroupsSQL returns a query for the first and the last id, a and b, of each group of ids that
// are alike. A formatted number is in two groups, because 1.500 may be 1.5 or 1500.
func alikeGroupsSQL(table, known string) string {
	plain := fmt.Sprintf(`regexp_replace(regexp_replace(id, '%s$', ''), '[^-0-9]', '', 'g')`, zeroDecimals)
	return fmt.Sprintf(`SELECT DISTINCT min(id) AS a, max(id) AS b FROM (
			SELECT id, %[2]s AS known, id AS plain FROM %[1]s UNION ALL
			SELECT id, %[2]s, %[3]s FROM %[1]s WHERE id < 'A' AND regexp_full_match(id, %[4]s) UNION ALL
			SELECT id, %[2]s, regexp_replace(id, %[6]s, '\1\2') FROM %[1]s WHERE id < 'A' AND regexp_matches(id, %[6]s))
		GROUP BY %[5]s HAVING min(id) <> max(id) AND NOT bool_and(known)`,
		table, known, plain, duck.QuoteText(formattedNumber), alikeSQL("plain"), duck.QuoteText(markedText))
}

// describeAlike reports different ids that are alike. These ids stay as they are. Ids of the kind
// user are in the table users. An addition reports only groups with a new id, see listNames.
func (db *database) describeAlike(ctx context.Context, o *Options, kinds ...string) error {
	groups, known := "", "false"
	if db.adding {
		known = "known"
	}
	for i, kind := range kinds {
		if i > 0 {
			groups += " UNION ALL "
		}
		groups += fmt.Sprintf("SELECT '%s' AS kind, a, b FROM (%s)", kind, alikeGroupsSQL(kind+"s", known))
	}
	var kind, a, b string
	var n int64
	query := "SELECT kind, count(*), min(a), min_by(b, (a, b)) FROM (" + groups + ") GROUP BY kind ORDER BY kind DESC"
	return db.QueryRows(ctx, query, []any{&kind, &n, &a, &b}, func() error {
		db.decide(o, "alike", "%ss %q and %q may be the same one (groups of such %[1]ss: %[4]d); an expression such as %[5]s writes them in one way", kind, a, b, n, adviseAlike(a, b))
		return nil
	})
}

func adviseAlike(a, b string) string {
	if isMarked := regexp.MustCompile(markedText).MatchString; isMarked(a) != isMarked(b) {
		return `trim(column, '''="')`
	}
	if strings.Contains(a, ",") != strings.Contains(b, ",") {
		return "replace(column, ',', '')"
	}
	if strings.Contains(a, ".") != strings.Contains(b, ".") {
		return `regexp_replace(column, '\.0+$', '')`
	}
	return "lower(column)"
}

// joinAlike gives the ids in a column of another table the spelling of the log, where only one id
// of each side is alike. kind is user or item, and what names the table.
func (db *database) joinAlike(ctx context.Context, o *Options, kind, what, table, column string) error {
	var missing bool
	if err := db.QueryRow(ctx, fmt.Sprintf("SELECT EXISTS (FROM %ss k ANTI JOIN %s x ON x.%s = k.id)", kind, table, column), &missing); err != nil || !missing {
		return err
	}
	query := fmt.Sprintf(`CREATE OR REPLACE TABLE alike AS SELECT min(theirs) AS theirs, min(ours) AS ours FROM (
			SELECT %[1]s AS key, NULL AS theirs, id AS ours FROM %[2]ss UNION ALL SELECT %[1]s, id, NULL FROM (SELECT DISTINCT %[4]s AS id FROM %[3]s WHERE %[4]s IS NOT NULL))
		GROUP BY key HAVING count(theirs) = 1 AND count(ours) = 1 AND min(theirs) <> min(ours)`, alikeSQL("id"), kind, table, column)
	if err := db.Exec(ctx, query); err != nil {
		return err
	}
	var n int64
	var theirs, ours string
	if err := db.QueryRow(ctx, "SELECT count(*), coalesce(min(theirs), ''), coalesce(min_by(ours, theirs), '') FROM alike", &n, &theirs, &ours); err != nil || n == 0 {
		return err
	}
	db.decide(o, "alike", "%d %ss have another spelling in the %s, such as %q for %q, and are taken for the same ones", n, kind, what, theirs, ours)
	return db.Exec(ctx, fmt.Sprintf("UPDATE %[1]s SET %[2]s = ours FROM alike WHERE %[1]s.%[2]s = theirs", table, column))
}
