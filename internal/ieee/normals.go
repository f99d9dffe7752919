package ieee

import (
	"math"
	"slices"

	"github.com/ringleader-dev/ringleader/internal/counter"
)

// normalBatch is the number of variables whose series Normals evaluates side by side.
const normalBatch = 64

// Normals sets dst[i] to number first+i of a stream of standard normal variables (Box-Muller). It
// computes them in batches, which is several times as fast as one by one, because each term of one
// variable's series has to wait for the term before.
func Normals(dst []float64, key, first uint64) {
	var logs [normalBatch]logSeries
	var cosines [normalBatch]cosineSeries
	for batch := range slices.Chunk(dst, normalBatch) {
		for i := range normalBatch {
			logs[i], cosines[i] = beginLog(1-counter.Unit(key, 2*first)), beginCosine(counter.Unit(key, 2*first+1))
			first++
		}
		for k := logTerms - 1; k >= 0; k-- {
			coefficient := logCoefficient(k)
			for i := range logs {
				logs[i].addTerm(coefficient)
			}
		}
		for k := cosineTerms - 1; k >= 0; k-- {
			for i := range cosines {
				cosines[i].addTerm(k)
			}
		}
		for i := range batch {
			batch[i] = float64(math.Sqrt(-2*logs[i].result()) * cosines[i].result())
		}
	}
}
