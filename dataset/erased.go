package dataset

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
)

// erasedName is the file below GrowthDir with the sorted hashes of Erased, one after the other.
const erasedName = "erased.bin"

// Erased has a hash for each user whose rows must never return to the data set.
type Erased map[[sha256.Size]byte]bool

// ErasedUsers returns how many ids were erased from this data set and its ancestors.
func (m *Meta) ErasedUsers() int { return int(m.findGrowthFile(erasedName).Size / sha256.Size) }

// ReadErased reads the hashes of the erased users. The result is never nil without an error.
func (d *Dataset) ReadErased(ctx context.Context) (Erased, error) {
	file, err := d.ReadGrowthFile(ctx, erasedName)
	if err != nil {
		return nil, err
	}
	if len(file)%sha256.Size != 0 {
		return nil, fmt.Errorf("%s/%s has %d bytes: want a multiple of %d", GrowthDir, erasedName, len(file), sha256.Size)
	}
	erased := Erased{}
	for hash := range slices.Chunk(file, sha256.Size) {
		erased[[sha256.Size]byte(hash)] = true
	}
	return erased, nil
}

// Erased writes the hashes of the erased users. Call it at most once.
func (w *Writer) Erased(erased Erased) error {
	if len(erased) == 0 {
		return nil
	}
	compare := func(a, b [sha256.Size]byte) int { return bytes.Compare(a[:], b[:]) }
	var file bytes.Buffer
	for _, hash := range slices.SortedFunc(maps.Keys(erased), compare) {
		file.Write(hash[:])
	}
	return w.GrowthFile(erasedName, &file)
}
