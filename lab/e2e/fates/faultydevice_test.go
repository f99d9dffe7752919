package fates

import (
	"errors"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	seam "github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/cpu"
)

// device is a CPU with faults that a test injects.
type device struct {
	seam.Device
	class         string // reported instead of the CPU's class, if set
	bfloat16Fault error

	nextNaN       atomic.Bool  // the next gradient gets a NaN
	nextDigest    atomic.Bool  // the next digest of a state is wrong
	flipInUpdate  atomic.Bool  // a moment flips during the next update, after all comparisons
	wrongUpdates  atomic.Bool  // updates have other bits than the class promises
	broken        atomic.Bool  // all operators fail
	pause         atomic.Int64 // nanoseconds that each gradient takes longer
	flipGradient  atomic.Int64 // a bit of this gradient flips, counted from now on; 0: none
	flipConverted atomic.Int64 // a bit flips after this conversion to fixed point; 0: none
	breakAt       atomic.Int64 // the device breaks at this conversion to blocks; 0: never

	conversions atomic.Int64 // to blocks
	mallocs     atomic.Int64
	gradients   atomic.Int64

	mu     sync.Mutex
	hashed map[uint64]hashedPart // by index of the first word in the state
}

// hashedPart is a part of a state, with the lane that hashed it.
type hashedPart struct {
	seam.F32
	by seam.Lane
}

func (c *cluster) openDevice() *device {
	c.Helper()
	dev, err := cpu.Open(cpu.Options{Lanes: 1})
	if err != nil {
		c.Fatal(err)
	}
	d := &device{Device: dev, hashed: map[uint64]hashedPart{}}
	c.devices = append(c.devices, d)
	return d
}

func (d *device) BFloat16Fault() error { return d.bfloat16Fault }

func (d *device) Class() string {
	if d.class != "" {
		return d.class
	}
	return d.Device.Class()
}

func (d *device) Malloc(bytes int) (uintptr, error) {
	d.mallocs.Add(1)
	return d.Device.Malloc(bytes)
}

func (d *device) NewLane(heartbeat *atomic.Uint64) (seam.Lane, error) {
	l, err := d.Device.NewLane(heartbeat)
	return &lane{l, d}, err
}

type lane struct {
	seam.Lane
	d *device
}

var errBroken = errors.New("the device is broken")

func (l *lane) Sync() error {
	if err := l.Lane.Sync(); err != nil {
		return err
	}
	if l.d.broken.Load() {
		return errBroken
	}
	return nil
}

func (l *lane) ToFixed(acc seam.I64, x seam.F32, limit float32, bad seam.I64) {
	if l.d.nextNaN.CompareAndSwap(true, false) {
		seam.Upload(l, x.Slice(0, 1), []float32{float32(math.NaN())})
	}
	l.Lane.ToFixed(acc, x, limit, bad)
	if l.d.flipConverted.Add(-1) == 0 {
		var word [1]int64
		seam.Download(l, word[:], acc.Slice(1, 2))
		word[0] ^= 1 << 40
		seam.Upload(l, acc.Slice(1, 2), word[:])
	}
}

func (l *lane) DenseAllAction(out seam.F64, users, items seam.Mat, a *seam.AllAction) {
	l.d.gradients.Add(1)
	l.Lane.DenseAllAction(out, users, items, a)
	if pause := l.d.pause.Load(); pause > 0 {
		<-time.After(time.Duration(pause))
	}
	if l.d.flipGradient.Add(-1) == 0 {
		first := users.Data.Slice(0, 1)
		var x [1]float32
		seam.Download(l, x[:], first)
		seam.Upload(l, first, []float32{math.Float32frombits(math.Float32bits(x[0]) ^ 1<<20)})
	}
}

func (l *lane) ToBlocks32(acc seam.I32, x seam.F32, exponents seam.I8, fraction int, bad seam.I64) {
	l.d.countConversion()
	l.Lane.ToBlocks32(acc, x, exponents, fraction, bad)
}

func (l *lane) ToBlocks16(acc seam.I16, x seam.F32, exponents seam.I8, fraction int, bad seam.I64) {
	l.d.countConversion()
	l.Lane.ToBlocks16(acc, x, exponents, fraction, bad)
}

func (d *device) countConversion() {
	if d.conversions.Add(1) == d.breakAt.Load() {
		d.broken.Store(true)
	}
}

func (l *lane) FromFixed(x seam.F32, acc seam.I64, divisor float64) {
	if l.d.flipInUpdate.CompareAndSwap(true, false) {
		l.d.flipState(true)
	}
	l.Lane.FromFixed(x, acc, divisor)
}

func (l *lane) FromBlocks32(x seam.F32, acc seam.I32, exponents seam.I8, fraction int, divisor float64) {
	if l.d.flipInUpdate.CompareAndSwap(true, false) {
		l.d.flipState(true)
	}
	l.Lane.FromBlocks32(x, acc, exponents, fraction, divisor)
}

func (l *lane) AdamW(p, m, v, g seam.F32, a seam.AdamW, h seam.Hashes) {
	if l.d.wrongUpdates.Load() {
		a.LR = math.Nextafter32(a.LR, 1)
	}
	l.Lane.AdamW(p, m, v, g, a, h)
}

func (l *lane) Hash(x seam.F32, first uint64) uint64 {
	l.d.mu.Lock()
	l.d.hashed[first] = hashedPart{x, l.Lane}
	l.d.mu.Unlock()
	h := l.Lane.Hash(x, first)
	if l.d.nextDigest.CompareAndSwap(true, false) {
		h++
	}
	return h
}

// flipState flips a bit of a word of the state that is not 0: of a parameter, or of a second
// moment. No operator may run.
func (d *device) flipState(moment bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	firsts := slices.Sorted(maps.Keys(d.hashed))
	part := d.hashed[firsts[0]]
	if moment {
		part = d.hashed[firsts[len(firsts)-1]]
	}
	words := make([]float32, part.N)
	seam.Download(part.by, words, part.F32)
	at := slices.IndexFunc(words, func(w float32) bool { return w != 0 })
	flipped := math.Float32frombits(math.Float32bits(words[at]) ^ 1<<22)
	seam.Upload(part.by, part.Slice(at, at+1), []float32{flipped})
}
