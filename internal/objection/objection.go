// Package objection stops a command whose result would not be what the user asked for.
//
// Exit code 0 promises a right result. Code that has measured a fault, and cannot correct it,
// therefore makes an Objection instead of printing a warning. It collects all that it can find
// before the work begins, and passes them to Waivers.Check, which returns one Error for those that
// the user has not waived. A waiver names exactly one objection, so it cannot hide a later fault of
// another kind, or in another file.
//
// Never object on a guess: refusing a correct job is a fault too.
//
// To add an objection, add its Kind to kinds.go, and a row to docs/reference/objections.md.
package objection

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"
)

// Objection is one reason why a result would be wrong. Its JSON is part of the HTTP and Python
// APIs.
type Objection struct {
	Name   string `json:"name"`   // what a waiver names, such as file:settings.json
	Reason string `json:"reason"` // what is wrong, with the values that were measured
	Remedy string `json:"remedy"` // how to get the right result
}

// Error has the objections that have stopped a command or a job.
type Error struct {
	Objections []Objection `json:"objections"`
	// Waiver is what the user has to write to go on despite all of them. It includes the waivers
	// that were given.
	Waiver string `json:"waiver"`
}

// Error implements error. Neighbours with the same reason and remedy share a sentence.
func (e *Error) Error() string {
	var text strings.Builder
	var names []string
	for i, o := range e.Objections {
		names = append(names, o.Name)
		if rest := e.Objections[i+1:]; len(rest) == 0 || rest[0].Reason != o.Reason || rest[0].Remedy != o.Remedy {
			fmt.Fprintf(&text, "objection %s: %s; %s. ", strings.Join(names, ", "), o.Reason, o.Remedy)
			names = nil
		}
	}
	fmt.Fprintf(&text, "To go on anyway: %s", e.Waiver)
	return text.String()
}

// List returns the objections that have caused an error, or nil.
func List(err error) []Objection {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Objections
	}
	return nil
}

// inText matches the beginning of what Error.Error returns.
var inText = regexp.MustCompile(`(^|[:;] )objection [a-z]+[-:]`)

// IsInReason tells whether objections have ended a job. A worker's refusal reaches the job's reason
// only as a text.
func IsInReason(reason string) bool { return inText.MatchString(reason) }

// maxEncoded bounds the result of Encode, which coordinators keep in their log.
const maxEncoded = 32 << 10

// Encode returns the objections of an error for another process, which otherwise gets only the
// beginning of the error's text. It returns "" if there are none or too many, or if a wrapper has
// changed their text, as one does that hides secrets.
func Encode(err error) string {
	e, ok := errors.AsType[*Error](err)
	if !ok || !strings.Contains(err.Error(), e.Error()) {
		return ""
	}
	text, _ := json.Marshal(e) // texts always have JSON
	if len(text) > maxEncoded {
		return ""
	}
	return string(text)
}

// Decode returns the *Error that Encode has written, or nil for any other text.
func Decode(text string) error {
	var e Error
	if len(text) > maxEncoded || json.Unmarshal([]byte(text), &e) != nil || len(e.Objections) == 0 {
		return nil
	}
	return &e
}
