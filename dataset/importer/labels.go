package importer

import (
	"regexp"
	"slices"
	"strings"
)

// label is an element of the option labels.
type label struct {
	name string
	text string // a column of the impressions, or an expression over their columns
}

var namedExpression = regexp.MustCompile(`(?s)^(.*\S)\s+AS\s+([\pL_][\pL\d_]*)$`)

// parseLabel reads a column, an expression, or one of them with AS and a name.
func parseLabel(given string) label {
	if parts := namedExpression.FindStringSubmatch(given); parts != nil {
		return label{name: parts[2], text: parts[1]}
	}
	return label{name: given, text: given}
}

func nameLabels(given []string) (names []string) {
	for _, text := range given {
		names = append(names, parseLabel(text).name)
	}
	return names
}

func (o *Options) isLabel(column string) bool {
	return slices.ContainsFunc(o.Labels, func(given string) bool { return strings.EqualFold(parseLabel(given).text, column) })
}

// SplitLabels splits a list of labels at the commas outside of brackets and quotes. An element that
// is one quoted name loses its quotes.
func SplitLabels(list string) (labels []string) {
	var quote rune
	depth, start := 0, 0
	for i, c := range list + "," {
		switch {
		case quote != 0 && i < len(list):
			if c == quote {
				quote = 0
			}
		case c == '"' || c == '\'' && strings.Count(list[i:], "'") > 1:
			quote = c
		case strings.ContainsRune("([{", c):
			depth++
		case strings.ContainsRune(")]}", c):
			depth--
		case c == ',' && (depth <= 0 || i == len(list)):
			labels = append(labels, unquoteName(strings.TrimSpace(list[start:i])))
			start = i + 1
		}
	}
	return slices.DeleteFunc(labels, func(text string) bool { return text == "" })
}

var quotedName = regexp.MustCompile(`^"((?:[^"]|"")*)"$`)

func unquoteName(text string) string {
	if parts := quotedName.FindStringSubmatch(text); parts != nil {
		return strings.ReplaceAll(parts[1], `""`, `"`)
	}
	return text
}
