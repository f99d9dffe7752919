package grpclink

import (
	"encoding/binary"
	"fmt"

	"github.com/ringleader-dev/ringleader/allreduce"
)

// Networks limit each TCP flow to a part of the card's speed, and one core encrypts less than a
// card carries. So a link may have several bulk connections, its flows, and cut a frame into one
// piece for each. A piece travels like a frame, with the keys and nonces of its flow. Every frame
// begins on the first flow, whose header says how many pieces there are. They follow one another
// in the order of the flows, and may have any lengths (shares.go).

const (
	maxFlows = 8
	// minPiece is the size in bytes below which a piece costs more than its flow gains.
	minPiece = 16 << 10
	// corePiece is the size in bytes below which a piece costs more than another core gains.
	corePiece = 128 << 10
	// pieceAlign keeps the goroutines of two pieces out of one cache line.
	pieceAlign = 64
)

// piece places a payload in its frame. The zero value stands for a whole frame.
type piece struct {
	index, count int
	frameBytes   int
	// frame counts the frames that the link has cut. Tags repeat when a step takes a second pass.
	frame uint32
}

// put writes the piece to bytes of a header that are 0 for whole frames. The seal or the hash of
// the header covers them.
func (p piece) put(header []byte) {
	header[1], header[2] = byte(p.count), byte(p.index)
	binary.LittleEndian.PutUint32(header[48:], uint32(p.frameBytes))
	binary.LittleEndian.PutUint32(header[52:], p.frame)
}

func parsePiece(header []byte) piece {
	return piece{
		count: int(header[1]), index: int(header[2]),
		frameBytes: int(binary.LittleEndian.Uint32(header[48:])), frame: binary.LittleEndian.Uint32(header[52:]),
	}
}

// sibling returns another piece of the same frame.
func (p piece) sibling(index int) piece {
	p.index = index
	return p
}

// checkFirst refuses a first piece that is not due, or whose frame needs more than a link has.
func (p piece) checkFirst(frame uint32, flows int) error {
	if p.index != 0 || p.frame != frame || p.count > flows || p.frameBytes > allreduce.MaxPayload {
		return fmt.Errorf("frame %w: %+v on the first of %d flows, want piece 0 of frame %d", allreduce.ErrCorrupted, p, flows, frame)
	}
	return nil
}
