package dataset

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"

	"github.com/ringleader-dev/ringleader/internal/spelling"
)

// erasedName is the file below GrowthDir with the sorted hashes of Erased, one after the other.
const erasedName = "erased.bin"

// Erased has a hash for each user whose rows must never return to the data set.
type Erased map[[sha256.Size]byte]bool

// Has tells whether the user with an id is erased.
func (e Erased) Has(id string) bool {
	return len(e) > 0 && (e[spelling.HashID(id, false)] || e[spelling.HashID(id, true)])
}

// encode returns the sorted hashes, one after the other.
func (e Erased) encode() (file []byte) {
	compare := func(a, b [sha256.Size]byte) int { return bytes.Compare(a[:], b[:]) }
	for _, hash := range slices.SortedFunc(maps.Keys(e), compare) {
		file = append(file, hash[:]...)
	}
	return file
}

// ListLacking returns the erasures that the data set itself has not made.
func (d *Dataset) ListLacking(ctx context.Context, erased Erased) Erased {
	if len(erased) == 0 {
		return nil
	}
	own, _ := d.meta.ReadErased(ctx, d.src) // without the file, all count as lacking
	lacking := maps.Clone(erased)
	maps.DeleteFunc(lacking, func(hash [sha256.Size]byte, _ bool) bool { return own[hash] })
	return lacking
}

// Hide marks users whom a later data set has erased, see package erasures. Their rows stay, so
// whoever serves the data set must ask IsHidden or ReadErased. Call it before any other method.
func (d *Dataset) Hide(ctx context.Context, erased Erased) { d.hidden = d.ListLacking(ctx, erased) }

// IsHidden tells whether Hide has marked the user with an id.
func (d *Dataset) IsHidden(id string) bool { return d.hidden.Has(id) }

// HiddenKey returns a fingerprint of the hidden users, or "" if there are none.
func (d *Dataset) HiddenKey() string {
	if len(d.hidden) == 0 {
		return ""
	}
	return fmt.Sprintf("%.8x", sha256.Sum256(d.hidden.encode()))
}

// ErasedUsers returns how many ids were erased from this data set and its ancestors.
func (m *Meta) ErasedUsers() int { return int(m.findGrowthFile(erasedName).Size / sha256.Size) }

// ReadErased returns the erased users, together with the hidden ones. The result is never nil
// without an error. After an error, it still has the hidden users.
func (d *Dataset) ReadErased(ctx context.Context) (Erased, error) {
	erased, err := d.meta.ReadErased(ctx, d.src)
	if err != nil {
		return maps.Clone(d.hidden), err
	}
	maps.Copy(erased, d.hidden)
	return erased, nil
}

// ReadErased reads the erased users of a data set that is not open.
func (m *Meta) ReadErased(ctx context.Context, src Source) (Erased, error) {
	f := m.findGrowthFile(erasedName)
	if f.Name == "" {
		return Erased{}, nil
	}
	file, err := fetchFile(ctx, src, f)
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
	return w.GrowthFile(erasedName, bytes.NewReader(erased.encode()))
}
