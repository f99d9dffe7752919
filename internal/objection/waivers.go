package objection

import (
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/ringleader-dev/ringleader/internal/printable"
)

// The places at which a user writes waivers.
const (
	jobField  = "what.program.waive"
	flagName  = "--waive"
	queryName = "waive"
)

// Waivers are the names of the objections that a user has accepted. The zero value is that of a
// command without --waive.
type Waivers struct {
	names     []string
	isOfJob   bool
	isOfQuery bool
}

// OfJob returns the waivers of what.program.waive.
func OfJob(names []string) Waivers { return Waivers{names: names, isOfJob: true} }

// OfFlags returns the waivers of a command's --waive.
func OfFlags(names []string) Waivers { return Waivers{names: names} }

// OfQuery returns the waivers of the parameter waive in a URL.
func OfQuery(names []string) Waivers { return Waivers{names: names, isOfQuery: true} }

// Has tells whether the objection with a name is waived.
func (w Waivers) Has(name string) bool { return slices.Contains(w.names, name) }

// Check returns an *Error with the objections that are not waived, or nil if there are none. Of
// several with the same name, it keeps the first.
func (w Waivers) Check(found ...Objection) error {
	var left []Objection
	all := w
	all.names = slices.Clone(w.names)
	for _, o := range found {
		if !all.Has(o.Name) {
			left, all.names = append(left, o), append(all.names, o.Name)
		}
	}
	if left == nil {
		return nil
	}
	return &Error{Objections: left, Waiver: all.String()}
}

// pythonName matches what a job may waive besides a Kind: a hook, a callback, an argument or a
// package of its trainer. Only the program can tell which of these exist.
var pythonName = regexp.MustCompile(`^[\pL_][\pL\pN_.]*$`)

// CheckNames returns an error for a waiver that names no objection of the possible kinds. Without
// kinds, all are possible.
func (w Waivers) CheckNames(possible ...Kind) error {
	if len(possible) == 0 {
		possible = kinds
	}
	for _, name := range w.names {
		if isCovered(name, possible) || w.isOfJob && pythonName.MatchString(name) {
			continue
		}
		allowed := make([]string, len(possible))
		for i, k := range possible {
			allowed[i] = string(k)
		}
		if w.isOfJob {
			allowed = append(allowed, "or a hook, callback or argument of the trainer")
		}
		return fmt.Errorf("%s has %.200q, which is no objection; allowed: %s", w.nameOption(), name, strings.Join(allowed, ", "))
	}
	return nil
}

// NoteUnneeded returns a note for each waiver of the checked kinds that nothing in found needs.
// found must have all objections of those kinds. Such a waiver is no error, since the result is
// right, but it would hide the fault if that came back.
func (w Waivers) NoteUnneeded(found []Objection, checked ...Kind) (notes []string) {
	for _, name := range w.names {
		isNeeded := slices.ContainsFunc(found, func(o Objection) bool { return o.Name == name })
		if !isNeeded && isCovered(name, checked) {
			notes = append(notes, fmt.Sprintf("%s has %q, but there is no such objection now; remove it, or it will hide the next one", w.nameOption(), name))
		}
	}
	return notes
}

func (w Waivers) nameOption() string {
	switch {
	case w.isOfJob:
		return jobField
	case w.isOfQuery:
		return queryName
	}
	return flagName
}

// plainInYAML matches the names that need no quotes in a list of YAML.
var plainInYAML = regexp.MustCompile(`^\w([\w./:-]*\w)?$`)

// String returns the waivers as the user writes them: as flags for a shell, or as parameters of a
// URL.
func (w Waivers) String() string {
	if w.isOfQuery {
		return "add " + url.Values{queryName: w.names}.Encode() + " to the query"
	}
	var words []string
	for _, name := range w.names {
		switch {
		case !w.isOfJob:
			words = append(words, flagName, name)
		case plainInYAML.MatchString(name):
			words = append(words, name)
		default:
			words = append(words, strconv.Quote(name))
		}
	}
	if w.isOfJob {
		words = []string{"--set", fmt.Sprintf("%s=[%s]", jobField, strings.Join(words, ", "))}
	}
	return printable.Command(words)
}
