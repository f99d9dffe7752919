// Package sweep turns the values of some fields into a grid of jobs, and gives each job a key.
//
// Coordinators store nothing about a sweep. Its jobs are those whose keys have the form
// SWEEP:NAME=VALUE:NAME=VALUE.
package sweep

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strings"
)

// MaxJobs is the size of the largest sweep. It is half of the ended jobs whose specs coordinators
// keep, so that a whole sweep can be compared after its end.
const MaxJobs = 500

// Axis is a field of a job and the values that a sweep gives it.
type Axis struct {
	Field  string   // what.optimizer.lr
	Values []string // each as the text after "=" in an assignment
}

// ParseAxis reads "what.seed=1,2". A comma separates values unless it is in brackets, braces or
// quotes, as in a list of YAML. Blanks around a value are dropped, and its quotes stay.
func ParseAxis(text string) (Axis, error) {
	field, list, found := strings.Cut(text, "=")
	if !found || field == "" {
		return Axis{}, errors.New("want FIELD=VALUE,VALUE,..., as in what.seed=1,2")
	}
	values, err := splitValues(list)
	if err != nil {
		return Axis{}, err
	}
	seen := map[string]bool{}
	for i, v := range values {
		switch {
		case v == "":
			return Axis{}, fmt.Errorf(`value %d is empty; want a value, or "" for an empty text`, i+1)
		case seen[v]:
			return Axis{}, fmt.Errorf("the value %.100s is given twice", v)
		}
		seen[v] = true
	}
	return Axis{field, values}, nil
}

// splitValues cuts a list at its outermost commas.
func splitValues(list string) (values []string, err error) {
	var closers []byte // of the open brackets and braces
	start := 0
	for i := 0; i < len(list); i++ {
		switch c := list[i]; c {
		case '"', '\'':
			before := strings.TrimRight(list[start:i], " ")
			if before != "" && (len(closers) == 0 || !strings.ContainsAny(before[len(before)-1:], "[{,:")) {
				continue // part of a word: it's
			}
			if i = findClosingQuote(list, i); i < 0 {
				return nil, fmt.Errorf("a %c is not closed", c)
			}
		case '[':
			closers = append(closers, ']')
		case '{':
			closers = append(closers, '}')
		case ']', '}':
			n := len(closers)
			if n == 0 || closers[n-1] != c {
				return nil, fmt.Errorf("a %c closes nothing; want quotes around a text that has one", c)
			}
			closers = closers[:n-1]
		case ',':
			if len(closers) == 0 {
				values, start = append(values, strings.TrimSpace(list[start:i])), i+1
			}
		}
	}
	if len(closers) > 0 {
		return nil, fmt.Errorf("a %c is missing", closers[len(closers)-1])
	}
	return append(values, strings.TrimSpace(list[start:])), nil
}

// findClosingQuote returns the index of the quote that closes the one at open, or -1. YAML escapes
// a double quote with a backslash, and a single quote by doubling it.
func findClosingQuote(text string, open int) int {
	quote := text[open]
	for i := open + 1; i < len(text); i++ {
		switch {
		case quote == '"' && text[i] == '\\', quote == '\'' && strings.HasPrefix(text[i:], "''"):
			i++
		case text[i] == quote:
			return i
		}
	}
	return -1
}

// Point is one job of a sweep.
type Point struct {
	Key         string   // idempotency key
	Assignments []string // FIELD=VALUE, for job.Parse
}

// Grid returns a job for each combination of the axes' values. The last axis changes fastest. The
// key of a job depends on the sweep's key and the job's values, but not on the order of the axes or
// on their other values. So a sweep can be repeated with more values.
func Grid(key string, axes []Axis) ([]Point, error) {
	if err := CheckKey(key); err != nil {
		return nil, err
	}
	size := big.NewInt(1)
	for i, a := range axes {
		for _, b := range axes[:i] {
			if Overlap(a.Field, b.Field) {
				return nil, fmt.Errorf("%.100s and %.100s set the same field; want all its values in one list", b.Field, a.Field)
			}
		}
		size.Mul(size, big.NewInt(int64(len(a.Values))))
	}
	if size.Cmp(big.NewInt(MaxJobs)) > 0 {
		return nil, fmt.Errorf("the grid has %v jobs; want at most %d", size, MaxJobs)
	}
	names := shortenFields(axes)
	points := make([]Point, size.Int64())
	for n := range points {
		values, assignments := make([]string, len(axes)), make([]string, len(axes))
		rest := n
		for i, a := range slices.Backward(axes) {
			values[i], rest = a.Values[rest%len(a.Values)], rest/len(a.Values)
			text, err := unquote(a.Field, values[i])
			if err != nil {
				return nil, err
			}
			assignments[i] = a.Field + "=" + text
		}
		points[n] = Point{joinKey(key, names, values), assignments}
	}
	return points, nil
}

// Overlap reports whether two fields are the same, or one contains the other.
func Overlap(a, b string) bool {
	return strings.HasPrefix(a+".", b+".") || strings.HasPrefix(b+".", a+".")
}

// unquote removes the quotes around a value, because an assignment takes its text as it is. A
// program's config reads quotes itself: there they tell the text "1" from the number 1.
func unquote(field, value string) (text string, err error) {
	switch quote := value[0]; {
	case quote != '"' && quote != '\'':
		return value, nil
	case findClosingQuote(value, 0) != len(value)-1:
		err = errors.New("text follows the closing quote")
	case Overlap(field, "what.program.config"):
		return value, nil
	case quote == '\'':
		return strings.ReplaceAll(value[1:len(value)-1], "''", "'"), nil
	default:
		err = json.Unmarshal([]byte(value), &text)
	}
	if err != nil {
		return "", fmt.Errorf("%.100s has the value %.100s: %w", field, value, err)
	}
	return text, nil
}
