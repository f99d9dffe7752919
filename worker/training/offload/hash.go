package offload

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"sync"

	"github.com/ringleader-dev/ringleader/internal/littleendian"
)

// rowBytes is the width of the table that Hash makes of a vector.
const rowBytes = 1 << 16

// Hash detects accidental changes of vectors. It pads each vector with zeros to a table of 64-bit
// words, and hashes the sums of its rows and columns. It therefore finds every change of up to
// three words. PyTorch computes it in two passes over the memory, whereas exact.WordHash would take
// dozens. hash_vectors in the Python file torch/mean.py is the same function.
func Hash(vectors ...[]float32) uint64 {
	sums := make([][]uint64, len(vectors))
	var threads sync.WaitGroup
	for i, vector := range vectors {
		threads.Go(func() { sums[i] = sumRowsAndColumns(littleendian.Bytes(vector)) })
	}
	threads.Wait()
	digest := sha256.Sum256(littleendian.Bytes(slices.Concat(sums...)))
	return binary.LittleEndian.Uint64(digest[:])
}

func sumRowsAndColumns(memory []byte) (sums []uint64) {
	columns := make([]uint64, rowBytes/8)
	for row := range slices.Chunk(memory, rowBytes) {
		if len(row) < rowBytes {
			row = slices.Concat(row, make([]byte, rowBytes-len(row)))
		}
		var sum uint64
		for i := range columns {
			word := binary.LittleEndian.Uint64(row[8*i:])
			columns[i] += word
			sum += word
		}
		sums = append(sums, sum)
	}
	return append(sums, columns...)
}
