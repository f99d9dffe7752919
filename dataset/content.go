package dataset

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"hash"
	"math/big"

	"github.com/ringleader-dev/ringleader/internal/littleendian"
)

// The content of a file is a hash of its decoded values. Two programs that write the same values
// with different libraries write different bytes, but the same content. The content of a file of
// sequences is the sum of the hashes of its users, so the content of all files together does not
// depend on how the users are divided among files.

// contentBytes is the length of a content hash.
const contentBytes = 16

// hashUser sets h to the hash of one user.
func (s *sequences) hashUser(h hash.Hash, u int) {
	h.Reset()
	q := s.actions(u)
	hashColumn(h, s.id[s.idOffset[u]:s.idOffset[u+1]])
	hashColumn(h, q.TimeMS)
	hashColumn(h, q.Item)
	hashColumn(h, q.Action)
	if q.Surface != nil {
		hashColumn(h, q.Surface)
	}
	if q.Duration != nil {
		hashColumn(h, q.Duration)
	}
}

// describe completes the description of a file of sequences.
func (s *sequences) describe(f File) File {
	h, sum, term := sha256.New(), new(big.Int), new(big.Int)
	var buf [sha256.Size]byte
	for u := range s.hash {
		s.hashUser(h, u)
		sum.Add(sum, term.SetBytes(h.Sum(buf[:0])[:contentBytes]))
	}
	f.Users, f.Actions, f.Content = len(s.hash), int64(len(s.time)), formatContent(sum)
	return f
}

// formatContent returns a sum modulo 2^128 as hex digits.
func formatContent(sum *big.Int) string {
	limit := new(big.Int).Lsh(big.NewInt(1), 8*contentBytes)
	return fmt.Sprintf("%0*x", 2*contentBytes, new(big.Int).Mod(sum, limit))
}

// addContents returns the content of several files of sequences together.
func addContents(files []File) string {
	sum := new(big.Int)
	for _, f := range files {
		term, _ := new(big.Int).SetString(f.Content, 16) // validateFiles has checked the digits
		sum.Add(sum, term)
	}
	return formatContent(sum)
}

// describe completes the description of items.parquet.
func (t *texts) describe(f File) File {
	h := sha256.New()
	hashColumn(h, t.offset)
	h.Write(t.bytes)
	f.Content = hex.EncodeToString(h.Sum(nil)[:contentBytes])
	return f
}

// describe completes the description of a file with a matrix. The content does not depend on the
// precision in which the file has the numbers.
func (v *Vectors) describe(f File) File {
	h := sha256.New()
	h.Write(binary.LittleEndian.AppendUint64(nil, uint64(v.Rows*v.Cols)))
	row := make([]float32, v.Cols)
	for i := range v.Rows {
		h.Write(littleendian.Bytes(v.ReadRow(i, row)))
	}
	f.Content = hex.EncodeToString(h.Sum(nil)[:contentBytes])
	return f
}

// hashColumn hashes the length and the values of a column. Values are hashed in little-endian
// order.
func hashColumn[T any](h hash.Hash, values []T) {
	h.Write(binary.LittleEndian.AppendUint64(nil, uint64(len(values))))
	h.Write(littleendian.Bytes(values)) // all supported machines are little-endian
}

// checkContent compares a decoded file with its description in dataset.json.
func checkContent(want, got File) error {
	if got != want {
		return fmt.Errorf("%s has %s, %s says %s", want.Name, got.describe(), MetaName, want.describe())
	}
	return nil
}

func (f File) describe() string {
	if f.Users == 0 {
		return "content " + f.Content
	}
	return fmt.Sprintf("%d users, %d actions and content %s", f.Users, f.Actions, f.Content)
}
