package allreduce

import (
	"context"
	"fmt"
	"slices"

	"github.com/ringleader-dev/ringleader"
)

// Part is a piece of an all-gather. Its owner has the content. The other members have a buffer of
// the same length.
type Part struct {
	Owner ringleader.Rank
	Bytes []byte
}

// Gather copies each part from its owner to all other members. A member may own any number of
// parts, of any lengths, and Gather only reads those. All members pass the same owners and lengths
// in the same order, and the same bucket number, which is below BarrierBucket.
func (g *Group) Gather(ctx context.Context, step ringleader.Step, bucket uint32, parts []Part) error {
	if bucket >= BarrierBucket {
		return fmt.Errorf("gather bucket %d: want less than %d", bucket, uint32(BarrierBucket))
	}
	chunks := make([][][]byte, g.cfg.Size) // by owner: the segments of the ring
	for i, p := range parts {
		if p.Owner < 0 || int(p.Owner) >= g.cfg.Size {
			return fmt.Errorf("gather part %d of rank %d: want a rank in 0..%d", i, p.Owner, g.cfg.Size-1)
		}
		chunks[p.Owner] = slices.AppendSeq(chunks[p.Owner], slices.Chunk(p.Bytes, g.cfg.ChunkBytes))
	}
	for owner := range chunks {
		if len(chunks[owner]) == 0 {
			chunks[owner] = [][]byte{nil} // every hop sends a frame
		}
	}
	return g.runOperation(ctx, planGather(g.newTag(step, bucket), chunks))
}

// planGather returns the all-gather of chunks, which are listed by their owner's place in a ring.
func planGather(tag Tag, chunks [][][]byte) operation {
	return operation{
		tag:         tag,
		hops:        len(chunks) - 1,
		chunkCount:  func(owner int) int { return len(chunks[owner]) },
		chunkMemory: func(owner, c int) []byte { return chunks[owner][c] },
		consumeChunk: func(_, owner, c int, payload Payload, want checksums) (sum, next uint32) {
			sum = copyPayload(chunks[owner][c], payload, want)
			return sum, sum
		},
	}
}
