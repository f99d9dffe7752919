package allreduce_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce"
)

// checkGather gathers parts of random owners and lengths, some of them empty, and then makes a sum.
func checkGather(t *testing.T, rg *ring, seed uint64, longest int) {
	t.Helper()
	rng, n := rand.New(rand.NewPCG(seed, 1)), len(rg.groups)
	want := make([]allreduce.Part, rng.IntN(2*n+1))
	for i := range want {
		want[i] = allreduce.Part{Owner: ringleader.Rank(rng.IntN(n)), Bytes: make([]byte, rng.IntN(longest)*min(1, i%4))}
		for k := range want[i].Bytes {
			want[i].Bytes[k] = byte(rng.Uint32())
		}
	}
	noErrors(t, rg.each(func(r int, g *allreduce.Group) error {
		parts := make([]allreduce.Part, len(want))
		for i, p := range want {
			if parts[i] = (allreduce.Part{Owner: p.Owner, Bytes: make([]byte, len(p.Bytes))}); int(p.Owner) == r {
				copy(parts[i].Bytes, p.Bytes)
			}
		}
		if err := g.Gather(t.Context(), 1, 2, parts); err != nil {
			return err
		}
		for i, p := range parts {
			if !bytes.Equal(p.Bytes, want[i].Bytes) {
				return fmt.Errorf("%d members, seed %d: part %d of rank %d differs", n, seed, i, p.Owner)
			}
		}
		return nil
	}))
	checkSum(t, rg, 1, 10) // no frame is left over
}

func TestGather(t *testing.T) {
	const most = 5
	tcp, shared := newGRPCNet(t, most), newGRPCNetOn(t, most, true)
	for _, n := range []int{1, 2, 3, most} {
		for _, chunk := range []int{56, 4096} {
			configure := func(c *allreduce.Config) { c.ChunkBytes = chunk }
			for _, rg := range []*ring{memRing(t, n, configure), tcp.ring(t, n, configure), shared.ring(t, n, configure)} {
				for seed := range uint64(4) {
					checkGather(t, rg, seed, 12*chunk)
				}
			}
		}
	}
}

func TestGatherRefusesUnlikeParts(t *testing.T) {
	rg := memRing(t, 2, func(*allreduce.Config) {})
	if err := rg.groups[0].Gather(t.Context(), 0, 0, []allreduce.Part{{Owner: 2}}); err == nil {
		t.Error("a part of rank 2 is gathered in a ring of two")
	}
	errs := rg.each(func(r int, g *allreduce.Group) error {
		return g.Gather(t.Context(), 0, 0, []allreduce.Part{{Owner: 0, Bytes: make([]byte, 8+r)}})
	})
	if errs[1] == nil {
		t.Error("rank 1 takes 8 bytes for a part of 9")
	}
}
