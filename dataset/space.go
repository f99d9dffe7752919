package dataset

import (
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"math"
	"math/bits"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/ringleader-dev/ringleader/internal/counter"
)

// Space is a fingerprint of item vectors. It tells whether two data sets give the same items the
// same vectors, also if their catalogues differ and the numbers were rounded in another way.
//
// It has a probe of each of the 32 items whose ids have the smallest hashes: the hash of the id,
// the length of the vector, and the signs of 64 random projections. The share of signs in which two
// vectors differ estimates their angle over pi (Charikar, "Similarity estimation techniques from
// rounding algorithms", STOC 2002). The text is the probes in base64.
type Space string

type probe struct {
	ID     uint32
	Length float32
	Signs  uint64
}

const (
	spaceProbes = 32
	// mostOtherSigns limits the mean number of the 64 signs that differ within one space. The limit
	// equals a cosine of .9999. Rounding to half precision leaves a cosine of .9999999.
	mostOtherSigns = .25
	// mostOtherLength is the largest mean difference of their lengths, as a fraction.
	mostOtherLength = .01
)

// newSpace returns the fingerprint of the vectors of some items.
func newSpace(items *texts, v Vectors) Space {
	type hashed struct {
		hash uint64
		item int
	}
	var least []hashed
	for i := range min(items.count(), v.Rows) {
		x := hashed{xxhash.Sum64(items.column(i, 0)), i}
		if len(least) == spaceProbes && x.hash >= least[spaceProbes-1].hash {
			continue
		}
		at, _ := slices.BinarySearchFunc(least, x, func(a, b hashed) int { return cmp.Compare(a.hash, b.hash) })
		least = slices.Insert(least, at, x)
		least = least[:min(len(least), spaceProbes)]
	}
	var raw []byte
	scratch := make([]float32, v.Cols)
	for _, x := range least {
		// A probe has a fixed size, so Append cannot fail.
		raw, _ = binary.Append(raw, binary.LittleEndian, newProbe(uint32(x.hash), v.ReadRow(x.item, scratch)))
	}
	return Space(base64.StdEncoding.EncodeToString(raw))
}

func newProbe(id uint32, vector []float32) probe {
	p, squares := probe{ID: id}, 0.0
	for _, x := range vector {
		squares += float64(float64(x) * float64(x))
	}
	p.Length = float32(math.Sqrt(squares))
	for bit := range uint64(64) {
		key, sum := counter.Key(bit, counter.Sketch), 0.0
		for c, x := range vector {
			sum += float64(float64(x) * (counter.Unit(key, uint64(c)) - .5))
		}
		if sum > 0 {
			p.Signs |= 1 << bit
		}
	}
	return p
}

// probes decodes the fingerprint. An invalid fingerprint has no probes.
func (s Space) probes() []probe {
	raw, err := base64.StdEncoding.DecodeString(string(s))
	list := make([]probe, len(raw)/binary.Size(probe{}))
	if err == nil {
		_, err = binary.Decode(raw, binary.LittleEndian, list)
	}
	if err != nil {
		return nil
	}
	return list
}

// Compare tells whether two fingerprints are of one space. known is false if they have no item in
// common.
func (s Space) Compare(other Space) (same, known bool) {
	var common, signs, lengths float64
	theirs := other.probes()
	for _, a := range s.probes() {
		for _, b := range theirs {
			if a.ID == b.ID {
				common++
				signs += float64(bits.OnesCount64(a.Signs ^ b.Signs))
				lengths += math.Abs(float64(a.Length-b.Length)) / max(float64(a.Length), float64(b.Length), 1e-30)
			}
		}
	}
	return common > 0 && signs <= mostOtherSigns*common && lengths <= mostOtherLength*common, common > 0
}
