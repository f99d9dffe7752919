package program

import (
	"strconv"
	"strings"
)

// A data sample has hashes of ever more examples: "64:1a2b 256:3c4d". See job.Program.DataSample.

// sampledExamples returns the number of examples that a data sample covers.
func sampledExamples(sample string) int {
	examples, _, _ := strings.Cut(sample[strings.LastIndexByte(sample, ' ')+1:], ":")
	n, _ := strconv.Atoi(examples) // 0 for an empty sample
	return n
}

// SameData tells whether two data samples agree, as far as both go. An empty one agrees with all.
func SameData(a, b string) bool { return strings.HasPrefix(a, b) || strings.HasPrefix(b, a) }
