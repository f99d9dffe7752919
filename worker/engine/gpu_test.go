//go:build cuda

package engine

import (
	"math/rand/v2"
	"testing"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/cuda"
)

func openGPUGang(t *testing.T, reduction string, size int) (gang []*member) {
	for rank, group := range openGroups(t, size, false) {
		dev, err := cuda.Open(0, cuda.Options{Lanes: 1 + rank})
		noError(t, err)
		m := &member{Engine: openTestEngineOn(t, dev, reduction, 1024, nil), group: group}
		for s := rank; s < testShards; s += size {
			m.shards = append(m.shards, ringleader.Shard(s))
		}
		gang = append(gang, m)
	}
	return gang
}

// TestGPUCopies: buckets that are copied beside the ring give the CPU's bits, also in a repeated
// pass. With work=late, a copy that no one waits for does not happen.
func TestGPUCopies(t *testing.T) {
	for _, reduction := range []string{"exact64", "exact32", "exact24", "exact16" + withOutliers} {
		want := trainGang(t, openGang(t, rand.New(rand.NewPCG(1, 2)), reduction, 1, 1024), largeStep+2)
		for _, setting := range []string{"", "work=late", "work=late,pinning=refused"} {
			t.Run(reduction+" "+setting, func(t *testing.T) {
				t.Setenv("RINGLEADER_EMULATION", setting)
				if got := trainGang(t, openGPUGang(t, reduction, 3), largeStep+2); got != want {
					t.Errorf("state %s, on a CPU %s", got, want)
				}
				queuing := openQueuingGang(t, &queuing{}, reduction, 3, func(lanes int) device.Device {
					dev, err := cuda.Open(0, cuda.Options{Lanes: lanes})
					noError(t, err)
					return dev
				})
				if got := trainGang(t, queuing, largeStep+2); got != want {
					t.Errorf("state %s with queued shards, on a CPU %s", got, want)
				}
			})
		}
	}
}

// TestGPUSnapshot: a snapshot has the state of its own step while later steps change it, whether or
// not the GPU has memory to spare.
func TestGPUSnapshot(t *testing.T) {
	t.Setenv("RINGLEADER_EMULATION", "memory=1,work=late")
	gang := openGPUGang(t, "exact32", 1)
	e := gang[0].Engine
	var old *checkpoints.State
	for _, hasRoom := range []bool{true, true, false} {
		want := trainGang(t, gang, 1)
		if !hasRoom {
			addr, err := e.dev.Malloc(700 << 10)
			noError(t, err)
			defer e.dev.Free(addr)
		}
		if isStaged := e.stageSnapshot(nil) != nil; isStaged != hasRoom { // never awaited
			t.Errorf("copied within the GPU: %t, want %t", isStaged, hasRoom)
		}
		await, err := e.BeginSnapshot(old)
		noError(t, err)
		trainGang(t, gang, 1)
		old, err = await()
		noError(t, err)
		if got := old.Digest(); got != want {
			t.Errorf("the snapshot has the digest %s, the state had %s", got, want)
		}
	}
}
