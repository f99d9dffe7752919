package spelling

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// line is a line that is not blank, without surrounding whitespace.
type line struct {
	number int
	text   string
}

var (
	lineEnds = strings.NewReplacer("\r\n", "\n", "\r", "\n")
	quoted   = regexp.MustCompile(`^"([^"]|"")*"$`)
	// pandas and R write row numbers in a first column that has no name.
	numberedHeader = regexp.MustCompile(`^(?:"")?([,;])[^,;]+$`)
	savedByNumPy   = regexp.MustCompile(`^\d\.\d{18}e\+\d\d$`)
	rowNumber      = regexp.MustCompile(`^(\d+|"\d+")$`)
	columnName     = regexp.MustCompile(`(?i)^(id|sku|(user|item|customer|product)([_ ]?id)?)$`)
)

// ParseList returns the different ids of a file, sorted, and never nil. isKnown tells whether the
// data set has an id. Unknown ids are returned too, and the header of a single column is one of
// them.
func ParseList(file string, isKnown func(id string) bool) ([]string, error) {
	var lines []line
	for i, text := range strings.Split(lineEnds.Replace(file), "\n") {
		// Files that were joined have a byte order mark in the middle.
		text = strings.TrimSpace(strings.TrimPrefix(text, "\ufeff"))
		if !utf8.ValidString(text) || strings.ContainsFunc(text, unicode.IsControl) {
			return nil, fmt.Errorf("line %d is %.40q: expected plain text in UTF-8 without tabs, with one id on each line", i+1, text)
		}
		if savedByNumPy.MatchString(text) && !isKnown(text) {
			return nil, fmt.Errorf("line %d is %q, a float that may have lost digits: expected the id itself, as np.savetxt writes it with fmt=\"%%d\"", i+1, text)
		}
		if text != "" {
			lines = append(lines, line{i + 1, text})
		}
	}
	lines = dropRowNumbers(lines, isKnown)
	if err := refuseColumns(lines, isKnown); err != nil {
		return nil, err
	}
	ids := []string{}
	for _, l := range lines {
		if id := unquote(l.text); id != "" {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids), nil
}

// unquote removes the quotes of a CSV field.
func unquote(text string) string {
	if len(text) < 2 || text[0] != '"' || text[len(text)-1] != '"' {
		return text
	}
	return strings.TrimSpace(strings.ReplaceAll(text[1:len(text)-1], `""`, `"`))
}

// dropRowNumbers returns the second column of a table with row numbers, or else the lines.
func dropRowNumbers(lines []line, isKnown func(string) bool) []line {
	if len(lines) == 0 || isKnown(lines[0].text) {
		return lines
	}
	header := numberedHeader.FindStringSubmatch(lines[0].text)
	if header == nil || len(lines) == 1 && isKnown(unquote(lines[0].text[1:])) {
		return lines
	}
	var rows []line
	hasKnownNumber := false
	hasKnownID := false
	for _, l := range lines[1:] {
		number, id, found := strings.Cut(l.text, header[1])
		if !found || !rowNumber.MatchString(number) {
			return lines
		}
		id = strings.TrimSpace(id)
		hasKnownNumber = hasKnownNumber || isKnown(unquote(number))
		hasKnownID = hasKnownID || isKnown(unquote(id))
		rows = append(rows, line{l.number, id})
	}
	// The numbers may be the ids, beside a column such as "orders" whose values look like ids too.
	name := unquote(strings.SplitN(lines[0].text, header[1], 2)[1])
	if hasKnownNumber && !(hasKnownID && columnName.MatchString(name)) {
		return lines
	}
	return rows
}

// refuseColumns refuses an unknown id of which a part is a known id or a column's name, unless the
// file's known ids show that the separator can belong to an id.
func refuseColumns(lines []line, isKnown func(string) bool) error {
	separators := []string{",", ";", "|", " "}
	var unknown []line
	for _, l := range lines {
		if isKnown(unquote(l.text)) {
			separators = slices.DeleteFunc(separators, func(s string) bool { return s == " " || strings.Contains(l.text, s) })
		} else if !quoted.MatchString(l.text) && !columnName.MatchString(l.text) {
			unknown = append(unknown, l)
		}
	}
	for _, l := range unknown {
		for _, separator := range separators {
			for field := range strings.SplitSeq(l.text, separator) {
				id := strings.Trim(field, ` "'[]`)
				if id != l.text && (isKnown(id) || separator != " " && columnName.MatchString(id)) {
					return fmt.Errorf("line %d is %.40q, which looks like several columns: expected one id on each line, "+
						"in double quotes if it contains %q", l.number, l.text, separator)
				}
			}
		}
	}
	return nil
}
