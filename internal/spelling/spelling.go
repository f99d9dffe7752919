// Package spelling finds the name under which an import has stored an id or an action type of a
// log. The import applies the same two rules in SQL; see dataset/importer/spelling.go. The
// package also reads the lists of ids that people write.
package spelling

import (
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

var (
	wholeNumber = regexp.MustCompile(`^-?[0-9]+(\.0+)?$`)
	thousands   = regexp.MustCompile(`^-?[0-9]{1,3}\.000$`)
	fraction    = regexp.MustCompile(`^-?[0-9]+\.[0-9]*[1-9][0-9]*$`)
)

// WholeNumber returns 17 for the ids 17, 17.0 and 17.00. It does not accept 17.000, which may be
// seventeen thousand.
func WholeNumber(id string) (number string, ok bool) {
	if !wholeNumber.MatchString(id) || thousands.MatchString(id) {
		return "", false
	}
	number, _, _ = strings.Cut(id, ".")
	return number, true
}

// Numbers knows how the stored ids of one kind, such as items, write whole numbers. The zero value
// has seen no id.
type Numbers struct {
	endings     []string // such as ".0", shortest first
	hasFraction bool
}

// Add takes note of a stored id.
func (n *Numbers) Add(id string) {
	if !strings.Contains(id, ".") {
		return
	}
	number, ok := WholeNumber(id)
	if !ok {
		n.hasFraction = n.hasFraction || fraction.MatchString(id)
		return
	}
	ending := id[len(number):]
	if at, found := slices.BinarySearch(n.endings, ending); !found {
		n.endings = slices.Insert(n.endings, at, ending)
	}
}

// HasFraction tells whether there is an id such as 17.1. Then 17 and 17.0 are different ids.
func (n *Numbers) HasFraction() bool { return n.hasFraction }

// Find calls lookUp with an id, and then with its other spellings, until one is found.
func Find[T any](n *Numbers, id string, lookUp func(id string) (T, bool)) (T, bool) {
	value, found := lookUp(id)
	if trimmed := strings.TrimSpace(id); !found && trimmed != id && trimmed != "" {
		return Find(n, trimmed, lookUp)
	}
	if found || n.hasFraction {
		return value, found
	}
	number, ok := WholeNumber(id)
	if !ok {
		return value, false
	}
	for _, ending := range append([]string{""}, n.endings...) {
		if thousands.MatchString(number + ending) {
			continue
		}
		if other, found := lookUp(number + ending); found {
			return other, true
		}
	}
	return value, false
}

// Canonical returns one spelling for all ways to write a whole number, and any other id unchanged.
func Canonical(id string) string {
	if number, ok := WholeNumber(id); ok {
		return number
	}
	return id
}

// FindName is Find for a short list of ids. It returns the stored id, or else the given one.
func FindName(id string, stored []string) string {
	if slices.Contains(stored, id) {
		return id
	}
	var numbers Numbers
	for _, name := range stored {
		numbers.Add(name)
	}
	name, _ := Find(&numbers, id, func(name string) (string, bool) { return name, slices.Contains(stored, name) })
	return name
}

// FindType returns the stored name of an action type, or else the given one. BUY stands for the
// positive type buy, and 5.0 for 5. Single letters stay apart: codes often differ only in case.
func FindType(name string, types []string, positive []bool) string {
	if slices.Contains(types, name) {
		return name
	}
	if trimmed := strings.TrimSpace(name); trimmed != name && trimmed != "" {
		return FindType(trimmed, types, positive)
	}
	var matches []string
	for i, stored := range types {
		if positive[i] && foldType(stored) == foldType(name) && utf8.RuneCountInString(name+stored) > 2 {
			matches = append(matches, stored)
		}
	}
	if len(matches) == 0 {
		return name
	}
	return slices.Min(matches)
}

func foldType(name string) string {
	if wholeNumber.MatchString(name) {
		name, _, _ = strings.Cut(name, ".")
	}
	return strings.ToLower(name)
}
