package allreduce_test

import (
	"runtime"
	"testing"

	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// TestLevelsAtScale: the bytes, links and memory of a member do not grow with the gang.
func TestLevelsAtScale(t *testing.T) {
	slowtest.Mark(t)
	const machines, each, elements = 64, 8, 1 << 16
	const members = machines * each
	data := make([][]int32, members)
	for r := range data {
		data[r] = make([]int32, elements)
		data[r][r] = 1
	}
	before := measureMemory()
	l := newLeveled(t, machines, each, 0, nil)
	l.connect(t)
	noErrors(t, l.each(func(r int, g *allreduce.Group) error { return allreduce.SumLent(t.Context(), g, 1, 0, data[r]) }))
	memory := (measureMemory() - before) / int64(members)
	for r := range data {
		if data[r][0] != 1 || data[r][members-1] != 1 || data[r][members] != 0 {
			t.Fatalf("rank %d has a wrong sum", r)
		}
	}
	gradients := func(level allreduce.Level) float64 {
		return float64(l.sent[level].Load()) / float64(members*4*elements)
	}
	t.Logf("a member of %d machines of %d sends %.3f gradients on its machine and %.3f across, over %d links, and keeps %d KiB",
		machines, each, gradients(allreduce.MachineRing), gradients(allreduce.CrossRing), len(l.ends[0]), memory>>10)
	if gradients(allreduce.CrossRing) >= 2./each || len(l.ends[0]) != 6 || memory > 2*4*elements {
		t.Error("want less than 2 gradients from a machine, 6 links, and buffers of less than 2 gradients")
	}
}

func measureMemory() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc + stats.StackInuse)
}
