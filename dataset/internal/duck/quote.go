package duck

import (
	"fmt"
	"strings"
)

// QuoteText returns a text as a literal.
func QuoteText(s string) string { return "'" + strings.ReplaceAll(s, "'", "''") + "'" }

// QuoteName returns the name of a column as an identifier.
func QuoteName(s string) string { return `"` + strings.ReplaceAll(s, `"`, `""`) + `"` }

// EscapePattern returns a pattern that matches only this path.
func EscapePattern(path string) string {
	return strings.NewReplacer("[", "[[]", "*", "[*]", "?", "[?]").Replace(path)
}

// WholeNumberSQL is spelling.Canonical.
func WholeNumberSQL(id string) string {
	return fmt.Sprintf(`CASE WHEN regexp_full_match(%[1]s, '-?[0-9]+\.0+') AND NOT regexp_full_match(%[1]s, '-?[0-9]{1,3}\.000')
		THEN split_part(%[1]s, '.', 1) ELSE %[1]s END`, id)
}
