package grpclink

import (
	"encoding/binary"
	"fmt"

	"github.com/zeebo/xxh3"

	"github.com/ringleader-dev/ringleader/allreduce"
)

// A hash takes the place of a cipher on bulk connections in clear. It finds damaged frames at twice
// the speed of CRC32C. Like CRC32C, it does not find forged ones.

// hashAt is the place of the hash in the header of a frame: its last 8 bytes.
const hashAt = bulkHeader - 8

// hashFrame returns the XXH3 of the header up to the hash, with the XXH3 of the payload as seed.
// One stream over both would take 1.6 times as long.
func hashFrame(header, payload []byte) uint64 {
	return xxh3.HashSeed(header[:hashAt], xxh3.Hash(payload))
}

// putHash writes the hash of a frame into its header.
func putHash(header, payload []byte) {
	binary.LittleEndian.PutUint64(header[hashAt:], hashFrame(header, payload))
}

// checkHash returns allreduce.ErrCorrupted if a frame has another hash than its header says.
func checkHash(header, payload []byte) error {
	if got, want := hashFrame(header, payload), binary.LittleEndian.Uint64(header[hashAt:]); got != want {
		return fmt.Errorf("frame %w: XXH3 %016x, want %016x", allreduce.ErrCorrupted, got, want)
	}
	return nil
}
