package engine

import (
	"errors"
	"math/rand/v2"
	"testing"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/cpu"
)

// TestLanesFollowShards: a member has memory only for the lanes that its shards need, and lanes
// that worked in the step before add nothing to a step in which they rest.
func TestLanesFollowShards(t *testing.T) {
	for _, reduction := range []string{"exact64", "exact32" + withOutliers} {
		want := trainGang(t, openGang(t, rand.New(rand.NewPCG(1, 2)), reduction, 1, 1024), 6)

		var gang []*member
		for _, group := range openGroups(t, 2, false) {
			model := openTestEngine(t, reduction, 1, 0, nil)
			e, err := Open(Config{What: model.what, Source: model.source, Device: openCPU(t, 4), Shards: 1})
			noError(t, err)
			t.Cleanup(e.Close)
			noError(t, e.InitialiseState())
			gang = append(gang, &member{Engine: e, group: group})
		}
		dev, vector := gang[0].dev.(*cpu.Device), 4*gang[0].size
		var all []ringleader.Shard
		for s := range ringleader.Shard(testShards) {
			all = append(all, s)
		}
		var got ringleader.Digest
		for step, cut := range []int{1, 2, 8, 1, 7, 0} {
			gang[0].shards, gang[1].shards = all[:cut], all[cut:]
			used := dev.Used()
			for _, m := range gang {
				noError(t, m.ReserveLanes(len(m.shards)))
			}
			// Steps 1 and 2 need one and two more lanes, each with a gradient and a sum.
			if grows := dev.Used()-used >= 2*vector; grows != (step == 1 || step == 2) {
				t.Errorf("%s: %d shards in step %d take %d more bytes", reduction, cut, step, dev.Used()-used)
			}
			got = trainGang(t, gang, 1)
		}
		if got != want {
			t.Errorf("%s: state %s, want %s", reduction, got, want)
		}
	}
}

// scarce is a device that makes only some more allocations.
type scarce struct {
	device.Device
	left int
}

func (s *scarce) Malloc(bytes int) (uintptr, error) {
	if s.left--; s.left < 0 {
		return 0, &device.OutOfMemory{Asked: bytes}
	}
	return s.Device.Malloc(bytes)
}

// TestLaneWithoutMemory: a lane that gets only a part of its memory gives it back, and the other
// lanes train on.
func TestLaneWithoutMemory(t *testing.T) {
	alone := openGang(t, rand.New(rand.NewPCG(1, 2)), "exact64", 1, 1024)[0]
	want, host := trainGang(t, []*member{alone}, 2), openCPU(t, 2).(*cpu.Device)
	dev := &scarce{host, 100}
	e, err := Open(Config{What: alone.what, Source: alone.source, Device: dev, Shards: 1})
	noError(t, err)
	defer e.Close()
	noError(t, e.InitialiseState())
	used := host.Used()
	dev.left = 2 // sum and gradient, but no counts
	if err := e.ReserveLanes(2); !errors.As(err, new(*device.OutOfMemory)) || host.Used() != used {
		t.Fatalf("%v, with %d more bytes; want too little memory, and none", err, host.Used()-used)
	}
	if got := trainGang(t, []*member{{Engine: e, group: alone.group, shards: alone.shards}}, 2); got != want {
		t.Errorf("state %s, want %s", got, want)
	}
}
