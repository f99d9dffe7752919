package program

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os"
	"sync/atomic"
	"testing"
	"unsafe"

	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/engine"
)

// meteredDevice counts the bytes that the host's operators read and write in a program's step.
type meteredDevice struct {
	device.Device
	copied, totalled, averaged, updated atomic.Int64
}

func (d *meteredDevice) Unwrap() device.Device { return d.Device }

func (d *meteredDevice) NewLane(heartbeat *atomic.Uint64) (device.Lane, error) {
	l, err := d.Device.NewLane(heartbeat)
	return meteredLane{l, device.AsFused(l), d}, err
}

type meteredLane struct {
	device.Lane
	device.Fused
	of *meteredDevice
}

func (l meteredLane) Upload(to uintptr, from unsafe.Pointer, bytes int) {
	if to != uintptr(from) {
		l.of.copied.Add(2 * int64(bytes))
	}
	l.Lane.Upload(to, from, bytes)
}

func (l meteredLane) SumWords(sum device.I64, words uintptr, n, bytes int) {
	l.of.totalled.Add(int64(n * bytes))
	l.Lane.SumWords(sum, words, n, bytes)
}

func (l meteredLane) FromWords(x device.F32, w device.Words, divisor float64) (int64, float64, bool) {
	total, squares, ok := l.Fused.FromWords(x, w, divisor)
	if ok {
		l.of.averaged.Add(2 * int64(x.Bytes()))
	}
	return total, squares, ok
}

func (l meteredLane) FromBlocks32(x device.F32, words device.I32, exponents device.I8, fraction int, divisor float64) {
	l.of.averaged.Add(2 * int64(x.Bytes()))
	l.of.totalled.Add(-int64(x.Bytes())) // SumWords has just brought this chunk into the cache
	l.Lane.FromBlocks32(x, words, exponents, fraction, divisor)
}

func (l meteredLane) AdamW(p, m, v, g device.F32, a device.AdamW, h device.Hashes) {
	l.of.updated.Add(7 * int64(p.Bytes()))
	l.Lane.AdamW(p, m, v, g, a, h)
}

func (l meteredLane) Hash(x device.F32, first uint64) uint64 {
	l.of.updated.Add(int64(x.Bytes()))
	return l.Lane.Hash(x, first)
}

// TestTrafficOfAStep counts the memory traffic of an ordinary step for each of two workers on one
// machine, in gradients. docs/internals/gpu-speed.md is calculated from the file that it checks.
func TestTrafficOfAStep(t *testing.T) {
	s := newStrictStudio(t, true)
	text, err := os.ReadFile("../scripts/bench/scaling-counts.json")
	noError(t, err)
	var published map[string]map[string]float64
	noError(t, json.Unmarshal(text, &published))
	for _, way := range []string{"host", "device", "program"} {
		t.Run(way, func(t *testing.T) {
			o := s.offloadedOptions(t, 1024, fmt.Sprintf(`"label":%q,`, way))
			if o.What.Shards, o.What.UsersPerShard = 2, 50; way != "program" {
				o = withAdamW(o)
				o.UpdateOnDevice, o.What.Optimizer.LR = way == "device", 1e-5
			}
			g := newGang(t, s.openOnGPU(t, o), 2)
			g[0].onePass, g[1].onePass = true, true
			// The count runs from one loss to the next, so the following step must be ordinary too.
			g[0].skipsVerifying, g[1].skipsVerifying = true, true
			counts, host := map[string]int64{}, g[0].host
			g[0].onStep = func(group *allreduce.Group, _ engine.Result) {
				added, _ := group.OnePass() // of the other member; as many are this member's own
				for name, now := range map[string]int64{
					"add": 2 * added, "copy": host.copied.Load(), "totals": host.totalled.Load(),
					"mean": host.averaged.Load(), "update": host.updated.Load(),
				} {
					if step := g[0].StateStep(); step == 4 || step == 5 {
						counts[name] = now - counts[name]
					}
				}
			}
			noError(t, errors.Join(g.trainTo(t, 6)...))
			work := s.device.CountWork(t, way)
			for _, name := range []string{"down", "up", "touched"} {
				counts[name] = work.Ringleader[name] / 2
			}
			size := float64(4 * g[0].Size())
			for function, c := range work.ByFunction {
				t.Logf("%s touches %.1f", function, float64(c["touched"])/2/size)
			}
			for name, bytes := range counts {
				got, want := float64(bytes)/size, published[way][name]
				t.Logf("%s: %.2f gradients", name, got)
				// A process that falls back from the fused kernels touches several times as much.
				if got > 1.02*want+.05 || name != "touched" && math.Abs(got-want) > .05 {
					t.Errorf("%s: %.2f gradients, but the record has %g", name, got, want)
				}
			}
		})
	}
}
