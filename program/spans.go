package program

import "github.com/ringleader-dev/ringleader/worker/training"

// A worker sums the first spans over the cluster while the program computes the others. Spans are
// those of a gradient of floats. They also give the order of buckets with which a gang begins, so
// they must be the same in all releases that may share a gang.
const (
	maxSpans = 16
	minSpan  = 1 << 20 // elements: below, a message for each span costs more than it saves
)

// cutSpans divides the parameters into spans. A backward pass begins with the last parameters, so
// the first span has these. sizes has the number of tensors in each span.
func cutSpans(tensors []training.Tensor) (spans []training.Span, sizes []int) {
	hi := training.SizeOf(tensors)
	least := max(minSpan, hi/maxSpans, training.SizeOf(training.Statistics(tensors)))
	end := len(tensors) // of the span
	for i := end - 1; i >= 0; i-- {
		if lo := tensors[i].Offset; i == 0 || hi-lo >= least && lo >= least {
			spans, sizes = append(spans, training.Span{Lo: lo, Hi: hi}), append(sizes, end-i)
			hi, end = lo, i
		}
	}
	return spans, sizes
}

// convertRanges returns the ranges of a process's notice, as far as they lie in a gradient of this
// size. The program's code can send any.
func convertRanges(ranges [][2]int, size int) []training.Span {
	spans := make([]training.Span, len(ranges))
	for i, r := range ranges {
		lo := min(max(r[0], 0), size)
		spans[i] = training.Span{Lo: lo, Hi: lo + min(max(r[1], 0), size-lo)}
	}
	return spans
}
