package printable

import "fmt"

// maxNames is the number of bytes for the names in a note. A job's history keeps 1,000 of a note.
const maxNames = 750

// QuoteNames lists as many names as fit into a note, and counts the others.
func QuoteNames(names []string) string {
	text, separator := "", ""
	for i, name := range names {
		longer := fmt.Sprintf("%s%s%.100q", text, separator, name)
		if i > 0 && len(longer) > maxNames {
			return fmt.Sprintf("%s and %d more", text, len(names)-i)
		}
		text, separator = longer, ", "
	}
	return text
}
