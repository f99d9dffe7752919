package program

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/job/inputs"
)

// A data sample has hashes of ever more examples: "64:1a2b 256:3c4d". See job.Program.DataSample.
// That of a stream has one hash, and then the sizes of its files: "2:1a2b a.csv=81 b.csv=93". With
// many files, each size is that of a run of them: "a.csv,m.csv=1200".

// SameData tells whether two data samples agree, as far as both go. An empty one agrees with all.
// Only the hashes count, since names may be hidden in one and not in the other.
func SameData(a, b string) bool {
	a, b = printable.KeepHashes(a), printable.KeepHashes(b)
	return strings.HasPrefix(a, b) || strings.HasPrefix(b, a)
}

// listSizes returns the names in the data sample of a stream, in order, and their sizes.
func listSizes(sample string) (names []string, sizes map[string]string) {
	sizes = map[string]string{}
	var known *printable.Redactor // none; the sample of an earlier version may have queries
	for field := range strings.FieldsSeq(known.HideInSample(sample)) {
		if at := strings.LastIndexByte(field, '='); at >= 0 && !printable.IsInputField(field) {
			names, sizes[field[:at]] = append(names, field[:at]), field[at+1:]
		}
	}
	return names, sizes
}

// nameChangedPart names the first difference between the data samples of two streams.
func nameChangedPart(was, now string) string {
	oldNames, oldSizes := listSizes(was)
	names, sizes := listSizes(now)
	isRun := func(name string) bool { return strings.Contains(name, ",") }
	hasRuns := slices.ContainsFunc(oldNames, isRun) || slices.ContainsFunc(names, isRun)
	for _, name := range slices.Concat(oldNames, names) {
		switch old, size := oldSizes[name], sizes[name]; {
		case old == size:
		case old != "" && size != "":
			return fmt.Sprintf("the size of %s is %s bytes, and was %s", strings.Replace(name, ",", " to ", 1), size, old)
		case hasRuns || len(oldNames) == 0 || len(names) == 0: // one more file shifts all runs
		case size == "":
			return name + " is missing among the parts"
		default:
			return name + " is new among the parts"
		}
	}
	if old, n := inputs.CountSampled(was), inputs.CountSampled(now); old != n {
		return fmt.Sprintf("the number of parts is %d, and was %d", n, old)
	}
	if len(oldNames) > 0 && !hasRuns && !slices.Equal(oldNames, names) {
		return "the order of the parts"
	}
	return "the names, order or file sizes of the parts"
}
