package grpclink

import (
	"fmt"
	"slices"

	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/allreduce/internal/pack24"
)

// packedAt is the header byte that is 1 if a payload travels with 3 bytes for each word. The length
// in the header remains that of the whole words. The seal or the hash covers both.
const packedAt = 3

// packPayload packs a narrow payload at the place where it will be sealed, and marks the header.
//
// If a word does not fit, the payload is returned as it is. Only corruption produces such a word,
// and dropping its top byte would hide the fault from the other members' totals.
func (b *bulkSender) packPayload(words []byte) []byte {
	if len(words)%4 != 0 {
		return words
	}
	end := bulkHeader + pack24.Size(len(words))
	b.sealed = slices.Grow(b.sealed[:0], end+sealBytes)
	packed := b.sealed[bulkHeader:end]
	if !pack24.Pack(packed, words) {
		return words
	}
	b.header[packedAt] = 1
	return packed
}

// countOmitted returns how many of the n bytes of a payload do not follow its header.
func countOmitted(header []byte, n int) (int, error) {
	switch format := header[packedAt]; {
	case format == 0:
		return 0, nil
	case format == 1 && n%4 == 0:
		return n - pack24.Size(n), nil
	default:
		return 0, fmt.Errorf("frame %w: payload of %d bytes in format %d", allreduce.ErrCorrupted, n, format)
	}
}

// unpackPayload restores the words of the received frame, in into if that has their length.
func (b *bulkReceiver) unpackPayload(into []byte) {
	packed := b.frame.Payload[0]
	if n := len(packed) + b.frame.Omitted; len(into) != n {
		b.unpacked = slices.Grow(b.unpacked[:0], n)
		into = b.unpacked[:n]
	}
	pack24.Unpack(into, packed)
	b.frame.Payload[0] = into
}
