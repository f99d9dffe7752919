package printable

import (
	"regexp"
	"strings"
)

// plainWord matches what a shell takes literally.
var plainWord = regexp.MustCompile(`^[\w@%+=:,./-]+$`)

// Command returns a command line that a shell splits into these words.
func Command(words []string) string {
	var quoted []string
	for _, word := range words {
		if !plainWord.MatchString(word) {
			word = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
		}
		quoted = append(quoted, word)
	}
	return strings.Join(quoted, " ")
}
