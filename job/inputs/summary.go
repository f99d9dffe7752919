package inputs

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/ringleader-dev/ringleader/job"
)

// CountSampled returns the number of examples that a data sample covers.
func CountSampled(sample string) (n int) {
	for field := range strings.FieldsSeq(sample) {
		if examples, _, isHash := strings.Cut(field, ":"); isHash {
			n, _ = strconv.Atoi(examples)
		}
	}
	return n
}

// Summarize says in one line what is compared of a program's inputs, and whether that is all. It
// returns "" for a job without a data sample.
func Summarize(p *job.Program) string {
	if p.DataSample == "" {
		return ""
	}
	sampled, fields := CountSampled(p.DataSample), readFields(p.DataSample)
	var parts, gaps []string
	switch {
	case p.Stream:
		parts = append(parts, "the names, sizes and first examples of the parts")
		gaps = append(gaps, "examples")
	case sampled < p.Examples:
		parts = append(parts, fmt.Sprintf("%d of %d examples", sampled, p.Examples))
		gaps = append(gaps, "examples")
	default:
		parts = append(parts, "all "+count(sampled, "example"))
	}
	if !HasFingerprint(p.DataSample) {
		return parts[0]
	}
	names := map[string][]string{}
	for _, field := range slices.Sorted(maps.Keys(fields)) {
		names[field[:1]] = append(names[field[:1]], field[1:])
	}
	parts = append(parts, count(len(names[ofArray]), "array"), count(len(names[ofFile]), "data file"), count(len(names[ofVariable]), "variable"))
	line := strings.Join(parts, ", ")
	if variables := names[ofVariable]; len(variables) > 0 {
		line += " (" + strings.Join(variables, ", ") + ")"
	}
	gaps = slices.AppendSeq(gaps, strings.FieldsFuncSeq(fields[partialField], func(r rune) bool { return r == ',' }))
	if len(gaps) == 0 {
		return line + "; each of them whole"
	}
	return line + "; only in part: " + strings.Join(gaps, ", ")
}

func count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
