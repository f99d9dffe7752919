package program

import (
	"context"
	"slices"
	"sync"

	"github.com/ringleader-dev/ringleader/internal/counter"
)

// openBlocks is the number of blocks whose examples are mixed. It decides the bits of a job.
const openBlocks = 4

// blockOrder is the order of job.ShuffleBlocks in one epoch. The blocks come in random order, and
// each group of openBlocks of them has its examples in random order. All shards take their examples
// from the same group, because any lane may compute any shard: so a lane needs only that group in
// its cache.
type blockOrder struct {
	mu     sync.Mutex
	epoch  int64
	blocks []int32         // nil before the first step
	last   int             // the place in blocks of the data set's last block, which may be short
	groups map[int][]int32 // by number: the examples of the groups that were used last, in order
}

// drawFromBlocks returns the examples at the places first..end-1 of an epoch. Those of one group
// ascend, so that a smaller cache loads a block once for a batch.
func (s *Sampler) drawFromBlocks(ctx context.Context, epoch int64, first, end int) ([]int, error) {
	o, size := &s.blocks, s.what.Program.ShuffleBlock
	blocks := (s.examples + size - 1) / size
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.blocks == nil || o.epoch != epoch {
		perm, err := s.drawPlaces(ctx, counter.Key(s.what.Seed, counter.Order, uint64(epoch)), blocks, blocks)
		if err != nil {
			return nil, err
		}
		o.epoch, o.blocks, o.last, o.groups = epoch, perm, slices.Index(perm, int32(blocks-1)), map[int][]int32{}
	}
	indices := make([]int, 0, end-first)
	for at := first; at < end; at = first + len(indices) {
		place := at // as if the last block were full
		if missing := blocks*size - s.examples; at >= (o.last/openBlocks+1)*openBlocks*size-missing {
			place += missing
		}
		group, err := s.drawGroup(ctx, place/(openBlocks*size))
		if err != nil {
			return nil, err
		}
		group = group[place%(openBlocks*size):]
		for _, i := range group[:min(len(group), end-at)] {
			indices = append(indices, int(i))
		}
		slices.Sort(indices[at-first:])
	}
	return indices, nil
}

// drawGroup returns the examples of a group of the present epoch. The caller holds blocks.mu.
func (s *Sampler) drawGroup(ctx context.Context, number int) ([]int32, error) {
	o, size := &s.blocks, s.what.Program.ShuffleBlock
	if group := o.groups[number]; group != nil {
		return group, nil
	}
	var examples []int32
	for _, block := range o.blocks[number*openBlocks : min((number+1)*openBlocks, len(o.blocks))] {
		for i := int(block) * size; i < min((int(block)+1)*size, s.examples); i++ {
			examples = append(examples, int32(i))
		}
	}
	key := counter.Key(s.what.Seed, counter.Order, uint64(o.epoch), 0, uint64(number))
	group, err := s.drawPlaces(ctx, key, len(examples), len(examples))
	if err != nil {
		return nil, err
	}
	for i, place := range group {
		group[i] = examples[place]
	}
	for other := range o.groups {
		if other < number-1 || other > number+1 { // a step may have shards in two groups
			delete(o.groups, other)
		}
	}
	o.groups[number] = group
	return group, nil
}
