// Package printable makes texts of users and of other machines safe for a terminal.
package printable

import (
	"crypto/sha256"
	"fmt"
	"strconv"
	"strings"
	"unicode"
)

// Abbreviate replaces a text that is too long for a table, such as a program, by its hash.
func Abbreviate(s string) string {
	if len(s) <= 200 {
		return s
	}
	return fmt.Sprintf("long text %.4x", sha256.Sum256([]byte(s)))
}

// Escape replaces control characters by their escapes, so that a text from elsewhere cannot give
// orders to a terminal.
func Escape(s string) string {
	if !strings.ContainsFunc(s, isHidden) {
		return s
	}
	var out strings.Builder
	for _, r := range s {
		if isHidden(r) {
			quoted := strconv.QuoteRuneToASCII(r)
			out.WriteString(quoted[1 : len(quoted)-1])
		} else {
			out.WriteRune(r)
		}
	}
	return out.String()
}

// isHidden tells whether a character is for machines: it moves the cursor, changes the direction of
// writing or is no character at all.
func isHidden(r rune) bool { return !unicode.IsPrint(r) }
