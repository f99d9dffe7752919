// Package jobview compares jobs. It names the fields in which two jobs differ, and chooses those
// that a comparison shows in the terminal and on pages.
package jobview

import (
	"maps"
	"slices"
	"strings"
)

// Field is a field of the job file in which jobs differ.
type Field struct {
	Name   string   // such as what.optimizer.lr
	Values []string // by job; empty if the job lacks the field
	Filled bool     // opening a job fills it in, mostly with a hash
}

const dataSample = "what.program.data_sample"

var (
	// filledFields are empty until a job is opened.
	filledFields = []string{
		"what.data_digest", "what.start.state", "what.program.examples", "what.program.shuffle",
		"what.program.files", "what.program.packages", "what.program.archive", "what.program.numerics", dataSample,
		"what.program.corrections", "what.data_version", "what.ranker.encoding",
	}
	// derivedFields of a program hash its first parameters or its first gradient. So they differ
	// with most other fields, also if the data and the machines are the same.
	derivedFields = []string{"what.data_digest", "what.program.numerics"}
)

// Select returns the fields that tell jobs apart: first those that people set, then the filled
// ones, each sorted by name. values has the values of all jobs for each field.
func Select(values map[string][]string) []Field {
	var set, filled []Field
	for _, name := range slices.Sorted(maps.Keys(values)) {
		f := Field{name, values[name], slices.Contains(filledFields, name)}
		switch {
		case name == "how.store": // each job has its own
		case f.Filled && f.differsOnceFilled():
			filled = append(filled, f)
		case !f.Filled && Differ(f.Values):
			set = append(set, f)
		}
	}
	all := append(set, filled...)
	isDerived := func(f Field) bool { return slices.Contains(derivedFields, f.Name) }
	isCause := func(f Field) bool { return strings.HasPrefix(f.Name, "what.") && !isDerived(f) }
	if files := values["what.program.file"]; len(files) > 0 && !slices.Contains(files, "") && slices.ContainsFunc(all, isCause) {
		all = slices.DeleteFunc(all, isDerived)
	}
	return all
}

// differsOnceFilled compares the jobs that have been opened.
func (f Field) differsOnceFilled() bool {
	known := slices.DeleteFunc(slices.Clone(f.Values), func(v string) bool { return v == "" || v == "0" })
	if f.Name != dataSample || len(known) == 0 {
		return Differ(known)
	}
	// A slow machine hashes fewer examples, and its sample is the beginning of the others.
	longest := slices.MaxFunc(known, func(a, b string) int { return len(a) - len(b) })
	return slices.ContainsFunc(known, func(v string) bool { return !strings.HasPrefix(longest, v) })
}

// Differ reports whether there are two different values.
func Differ(values []string) bool {
	return slices.ContainsFunc(values, func(v string) bool { return v != values[0] })
}

// Shorten returns the values with at most width characters each. If one is longer, all lose their
// common beginning first, so that what differs stays.
func (f Field) Shorten(width int) []string {
	texts := make([][]rune, len(f.Values))
	var longest []rune
	for i, v := range f.Values {
		if texts[i] = []rune(v); len(texts[i]) > len(longest) {
			longest = texts[i]
		}
	}
	skip := max(0, len(longest)-width)
	if skip > 0 {
		skip++ // for the ellipsis
	}
	for _, text := range texts {
		common := 0
		for common < len(text) && text[common] == longest[common] {
			common++
		}
		if len(text) > 0 {
			skip = min(skip, max(0, common-3)) // three characters give a context
		}
	}
	short := make([]string, len(texts))
	for i, text := range texts {
		if skip > 1 && len(text) > 0 {
			text = append([]rune("…"), text[skip:]...)
		}
		if len(text) > width {
			text = append(text[:width-1], '…')
		}
		short[i] = string(text)
	}
	return short
}
