// Package check collects what is wrong with the values of a job file, so that a user learns of all
// problems at once, and in the same words for each section of the file.
package check

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Problem is a field, with dots, and what is wrong with its value.
type Problem struct{ Field, Text string }

// Checker collects problems in the order in which they are found. Its zero value is ready.
type Checker struct{ Problems []Problem }

// AddError notes a problem of a field.
func (c *Checker) AddError(field, format string, args ...any) {
	c.Problems = append(c.Problems, Problem{field, fmt.Sprintf(format, args...)})
}

// CheckInt wants a number from low to high.
func (c *Checker) CheckInt(field string, x int64, low, high int64) {
	if x < low || x > high {
		c.AddError(field, "is %d; want %d to %d", x, low, high)
	}
}

// CheckChoice wants one of the allowed values.
func (c *Checker) CheckChoice(field, value string, allowed ...string) {
	if !slices.Contains(allowed, value) {
		c.AddError(field, "is %q; allowed: %s", ClipText(value), strings.Join(allowed, ", "))
	}
}

// CheckNumber also refuses NaN and infinities.
func (c *Checker) CheckNumber(field string, x float64, ok bool, want string) {
	if !ok || math.IsNaN(x) || math.IsInf(x, 0) {
		c.AddError(field, "is %g; want %s", x, want)
	}
}

// IsPrintable tells whether terminals and JSON can show the text unchanged.
func IsPrintable(s string) bool {
	return utf8.ValidString(s) && !strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) })
}

// ClipText shortens a long value for an error text.
func ClipText(s string) string {
	const most = 60
	if len(s) <= most {
		return s
	}
	cut := most
	for cut > 0 && !utf8.RuneStart(s[cut]) {
		cut--
	}
	return s[:cut] + "..."
}
