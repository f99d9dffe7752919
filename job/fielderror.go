package job

import (
	"fmt"
	"strings"

	"github.com/ringleader-dev/ringleader/job/internal/check"
)

// FieldError is one error in a job: the field, with dots, and what is wrong with its value.
type FieldError struct {
	Field string // what.optimizer.lr
	Text  string // is -1; want more than 0, at most 1
}

// Error returns, for example, "what.optimizer.lr is -1; want more than 0, at most 1".
func (e *FieldError) Error() string {
	if e.Field == "" {
		return e.Text
	}
	return e.Field + " " + e.Text
}

// unknownKeyError names the allowed keys, and the one that is most like the unknown key.
func unknownKeyError(field, key string, allowed []string) error {
	hint := ""
	if near := nearestKey(key, allowed); near != "" {
		hint = fmt.Sprintf("; did you mean %s?", near)
	}
	where := "at the top"
	if field != "" {
		where = "under " + field
	}
	return &FieldError{Text: fmt.Sprintf("unknown key %q %s%s (allowed: %s)",
		check.ClipText(key), where, hint, strings.Join(allowed, ", "))}
}

// nearestKey returns the allowed key that needs the fewest edits, or nothing if every key needs
// more edits than half of the key's length.
func nearestKey(key string, allowed []string) string {
	if len(key) > 40 {
		return ""
	}
	best, name := len(key)/2+1, ""
	for _, a := range allowed {
		if d := editDistance(strings.ToLower(key), a); d < best {
			best, name = d, a
		}
	}
	return name
}

// editDistance returns the Levenshtein distance of two short strings.
func editDistance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			cost := diagonal
			if a[i] != b[j] {
				cost++
			}
			diagonal = row[j+1]
			row[j+1] = min(cost, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}
