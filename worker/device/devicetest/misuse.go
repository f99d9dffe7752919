package devicetest

import (
	"errors"
	"slices"
	"testing"
	"unsafe"

	"github.com/ringleader-dev/ringleader/worker/device"
)

// arguments are valid arguments. Each misuse test makes one of them invalid.
type arguments struct {
	l             device.Lane
	m, other, odd device.Mat // 4x6, 4x6, 4x5
	w             device.Mat // 6x6
	v4, v6, v5    device.F32
	qkv           device.Mat // 4x18
	index         device.I32 // 2
	times         device.I64 // 2
	periods       device.F64 // 2
	lanes         device.Mat // 4x5
	seg, short    device.Segments
	fixed         device.I64 // 6
	words         device.I16 // 6
	words32       device.I32 // 6
	exponents     device.I8  // 1
	out           device.F64
	mask          device.U32
	sums          device.U64 // 2
}

func (e *env) newArguments() *arguments {
	m := func(rows, cols int) device.Mat { return e.newMat(e.normalGrid(rows, cols), 0) }
	return &arguments{
		l: e.lane, m: m(4, 6), other: m(4, 6), odd: m(4, 5), w: m(6, 6), v4: newBuf(e, e.normalFloats(4, 1)), v6: newBuf(e, e.normalFloats(6, 1)), v5: newBuf(e, e.normalFloats(5, 1)),
		qkv: m(4, 18), index: newBuf(e, []int32{0, 1, 2, 3}), times: newBuf(e, make([]int64, 4)), periods: newBuf(e, []float64{1, 2}),
		lanes: m(4, 5), seg: e.newSegments(1, 3), short: e.newSegments(3), fixed: newBuf(e, make([]int64, 6)),
		words: newBuf(e, make([]int16, 6)), words32: newBuf(e, make([]int32, 6)), exponents: newBuf(e, make([]int8, 1)), out: newBuf(e, make([]float64, 2)), mask: newBuf(e, make([]uint32, 2)), sums: newBuf(e, make([]uint64, 2)),
	}
}

func (p *arguments) allAction() *device.AllAction {
	return &device.AllAction{
		Users: p.m, Items: p.w, Pool: 5, PoolBias: p.v5, Mask: p.mask, Seg: p.seg, Lo: []int32{0, 0, 1, 1}, Hi: []int32{1, 2, 3, 4},
		Weight: p.v4, Positive: p.index, PosBias: p.v4, InvTau: 1,
	}
}

func (p *arguments) normWith(gamma, mean device.F32) device.Norm {
	return device.Norm{Y: p.m, Gamma: gamma, Beta: p.v6, Mean: mean, RStd: p.v4}
}

// runInvalidLoss runs the loss with one invalid argument.
func (p *arguments) runInvalidLoss(change func(a *device.AllAction)) {
	a := p.allAction()
	change(a)
	p.l.DenseAllAction(p.out, p.other, device.Mat{Data: p.w.Data, Rows: 6, Cols: 6, Stride: 6}, a)
}

var misuses = map[string]func(p *arguments){
	"Upload to address 0":  func(p *arguments) { p.l.Upload(0, unsafe.Pointer(&[8]byte{}), 8) },
	"Download of -1 bytes": func(p *arguments) { p.l.Download(unsafe.Pointer(&[8]byte{}), p.m.Data.Addr, -1) },
	"Zero at address 0":    func(p *arguments) { p.l.Zero(0, 8) },
	"SetPrecision":         func(p *arguments) { p.l.SetPrecision(7) },
	"MatMul inner size":    func(p *arguments) { p.l.MatMul(p.m, 1, p.odd, false, p.w, false, 0) },
	"MatMul result size":   func(p *arguments) { p.l.MatMul(p.odd, 1, p.m, false, p.w, false, 0) },
	"MatMul zero operand":  func(p *arguments) { p.l.MatMul(p.m, 1, device.Mat{}, false, p.w, false, 0) },
	"MatMul stride":        func(p *arguments) { m := p.m; m.Stride = 5; p.l.MatMul(p.other, 1, m, false, p.w, false, 0) },
	"MatMul small buffer":  func(p *arguments) { m := p.m; m.Data.N--; p.l.MatMul(p.other, 1, m, false, p.w, false, 0) },
	"MatMul negative":      func(p *arguments) { m := p.m; m.Rows = -4; p.l.MatMul(m, 1, m, false, p.w, false, 0) },
	"MatMul huge":          func(p *arguments) { m := p.m; m.Rows = 1 << 61; p.l.MatMul(m, 1, m, false, p.w, false, 0) },
	"Linear bias":          func(p *arguments) { p.l.Linear(p.m, p.other, p.w, p.v4) },
	"Linear weight":        func(p *arguments) { p.l.Linear(p.m, p.other, p.odd, device.F32{}) },
	"LinearBackward dw":    func(p *arguments) { p.l.LinearBackward(p.m, p.odd, p.v6, p.other, p.m, p.w, device.Mat{}) },
	"LinearBackward dbias": func(p *arguments) { p.l.LinearBackward(device.Mat{}, p.w, p.v5, p.other, p.m, p.w, device.Mat{}) },
	"Add":                  func(p *arguments) { p.l.Add(p.m, p.other, p.odd) },
	"Multiply":             func(p *arguments) { p.l.Multiply(p.m, p.other, p.m, p.odd) },
	"LinearBackward slope": func(p *arguments) { p.l.LinearBackward(p.m, p.w, p.v6, p.other, p.m, p.w, p.odd) },
	"LinearGELU bias":      func(p *arguments) { p.l.LinearGELU(p.m, device.Mat{}, p.other, p.w, p.v5, device.Dropout{}) },
	"LinearGELU slope":     func(p *arguments) { p.l.LinearGELU(p.m, p.odd, p.other, p.w, p.v6, device.Dropout{}) },
	"LinearGELU rate":      func(p *arguments) { p.l.LinearGELU(p.m, device.Mat{}, p.other, p.w, p.v6, device.Dropout{Rate: 1}) },
	"LinearAdd residual":   func(p *arguments) { p.l.LinearAdd(p.m, p.odd, p.other, p.w, p.v6, device.Dropout{}, device.Norm{}) },
	"LinearAdd rate": func(p *arguments) {
		p.l.LinearAdd(p.m, p.other, p.other, p.w, p.v6, device.Dropout{Rate: -1}, device.Norm{})
	},
	"LinearAdd norm": func(p *arguments) {
		p.l.LinearAdd(p.m, p.other, p.other, p.w, p.v6, device.Dropout{}, p.normWith(p.v6, p.v5))
	},
	"LayerNorm gamma":            func(p *arguments) { p.l.LayerNorm(p.other, p.normWith(p.v5, p.v4)) },
	"LayerNorm mean":             func(p *arguments) { p.l.LayerNorm(p.other, p.normWith(p.v6, p.v5)) },
	"LayerNormBackward":          func(p *arguments) { p.l.LayerNormBackward(p.m, p.v6, p.v5, p.other, p.m, p.v6, p.v4, p.v4) },
	"L2Norm":                     func(p *arguments) { p.l.L2Norm(p.m, device.F32{}, p.other) },
	"L2NormBackward":             func(p *arguments) { p.l.L2NormBackward(p.odd, p.other, p.m, p.v4) },
	"Dropout rate 1":             func(p *arguments) { p.l.Dropout(p.m, p.other, device.Dropout{Rate: 1}) },
	"Dropout rate below 0":       func(p *arguments) { p.l.Dropout(p.m, p.other, device.Dropout{Rate: -0.1}) },
	"Dropout shape":              func(p *arguments) { p.l.Dropout(p.m, p.odd, device.Dropout{Rate: 0.1}) },
	"Gather columns":             func(p *arguments) { p.l.Gather(p.m, p.odd, p.index) },
	"Gather index count":         func(p *arguments) { p.l.Gather(p.m, p.other, p.index.Slice(0, 3)) },
	"GatherAdd zero source":      func(p *arguments) { p.l.GatherAdd(p.m, device.Mat{Rows: 4, Cols: 6, Stride: 6}, p.index) },
	"ScatterAdd columns":         func(p *arguments) { p.l.ScatterAdd(p.m, p.odd, p.index) },
	"MaxRows rows":               func(p *arguments) { p.l.MaxRows(p.m, p.index, p.other, p.seg) },
	"MaxRowsBackward best":       func(p *arguments) { p.l.MaxRowsBackward(p.other, p.m, p.index) },
	"EncodeTime lanes":           func(p *arguments) { p.l.EncodeTime(p.m, p.times, p.periods, p.v4, 1) },
	"EncodeTime phases":          func(p *arguments) { p.l.EncodeTime(p.lanes, p.times, p.periods, p.v5, 1) },
	"EncodeTimeBackward":         func(p *arguments) { p.l.EncodeTimeBackward(p.v5, p.lanes, p.times, p.periods, p.v4) },
	"Attention heads":            func(p *arguments) { p.l.Attention(p.m, p.qkv, p.v4, p.seg, 4) },
	"Attention no heads":         func(p *arguments) { p.l.Attention(p.m, p.qkv, p.v4, p.seg, 0) },
	"Attention qkv":              func(p *arguments) { p.l.Attention(p.m, p.m, p.v4, p.seg, 1) },
	"Attention lse":              func(p *arguments) { p.l.Attention(p.m, p.qkv, p.v4, p.seg, 2) },
	"Attention segments":         func(p *arguments) { p.l.Attention(p.m, p.qkv, p.v4, p.short, 1) },
	"Attention falling segments": func(p *arguments) { s := p.seg; s.Host = []int32{0, 5, 4}; p.l.Attention(p.m, p.qkv, p.v4, s, 1) },
	"AttentionBackward":          func(p *arguments) { p.l.AttentionBackward(p.m, p.m, p.other, p.qkv, p.v4, p.seg, 1) },
	"CrossEntropy labels":        func(p *arguments) { p.l.CrossEntropy(p.out, p.v5, p.v5, p.v5.Slice(0, 4)) },
	"DenseAllAction temperature": func(p *arguments) { p.runInvalidLoss(func(a *device.AllAction) { a.DLogTau = p.v5 }) },
	"DenseAllAction nil":         func(p *arguments) { p.l.DenseAllAction(p.out, p.m, p.w, nil) },
	"DenseAllAction out":         func(p *arguments) { p.l.DenseAllAction(p.out.Slice(0, 1), p.other, p.w, p.allAction()) },
	"DenseAllAction no pool": func(p *arguments) {
		p.runInvalidLoss(func(a *device.AllAction) { a.Pool, a.PoolBias = 0, device.F32{} })
	},
	"DenseAllAction large pool":   func(p *arguments) { p.runInvalidLoss(func(a *device.AllAction) { a.Pool = 7 }) },
	"DenseAllAction mask":         func(p *arguments) { p.runInvalidLoss(func(a *device.AllAction) { a.Mask = a.Mask.Slice(0, 1) }) },
	"DenseAllAction weight":       func(p *arguments) { p.runInvalidLoss(func(a *device.AllAction) { a.Weight = p.v5 }) },
	"DenseAllAction band beyond":  func(p *arguments) { p.runInvalidLoss(func(a *device.AllAction) { a.Hi = []int32{1, 2, 3, 5} }) },
	"DenseAllAction band below":   func(p *arguments) { p.runInvalidLoss(func(a *device.AllAction) { a.Lo = []int32{-1, 0, 1, 1} }) },
	"DenseAllAction falling band": func(p *arguments) { p.runInvalidLoss(func(a *device.AllAction) { a.Hi = []int32{1, 4, 3, 4} }) },
	"DenseAllAction reversed band": func(p *arguments) {
		p.runInvalidLoss(func(a *device.AllAction) { a.Lo = []int32{0, 3, 3, 4}; a.Hi = []int32{1, 2, 3, 4} })
	},
	"DenseAllAction bands missing": func(p *arguments) { p.runInvalidLoss(func(a *device.AllAction) { a.Lo = a.Lo[:3] }) },
	"DenseAllAction positive bias": func(p *arguments) { p.runInvalidLoss(func(a *device.AllAction) { a.PosBias = p.v5 }) },
	"ToFixed":                      func(p *arguments) { p.l.ToFixed(p.fixed, p.v5, 1, p.fixed) },
	"ToFixed bad":                  func(p *arguments) { p.l.ToFixed(p.fixed, p.v6, 1, device.I64{}) },
	"FromFixed":                    func(p *arguments) { p.l.FromFixed(p.v5, p.fixed, 1) },
	"RaiseExponents":               func(p *arguments) { p.l.RaiseExponents(p.exponents.Slice(0, 0), p.v6) },
	"ToBlocks16 acc":               func(p *arguments) { p.l.ToBlocks16(p.words, p.v5, p.exponents, 9, p.fixed) },
	"ToBlocks16 exponents":         func(p *arguments) { p.l.ToBlocks16(p.words, p.v6, p.exponents.Slice(0, 0), 9, p.fixed) },
	"ToBlocks16 fraction":          func(p *arguments) { p.l.ToBlocks16(p.words, p.v6, p.exponents, 16, p.fixed) },
	"ToBlocks16 bad":               func(p *arguments) { p.l.ToBlocks16(p.words, p.v6, p.exponents, 9, device.I64{}) },
	"ToBlocks32 fraction":          func(p *arguments) { p.l.ToBlocks32(p.words32, p.v6, p.exponents, -1, p.fixed) },
	"FromBlocks16 acc":             func(p *arguments) { p.l.FromBlocks16(p.v5, p.words, p.exponents, 9, 1) },
	"FromBlocks32 acc":             func(p *arguments) { p.l.FromBlocks32(p.v5, p.words32, p.exponents, 9, 1) },
	"SumWords sum":                 func(p *arguments) { device.SumWords(p.l, device.I64{}, p.words) },
	"SumWords size":                func(p *arguments) { p.l.SumWords(p.fixed, p.words.Addr, 1, 3) },
	"SquaredNorm":                  func(p *arguments) { p.l.SquaredNorm(device.F32{N: 3}) },
	"AdamW":                        func(p *arguments) { p.l.AdamW(p.v4, p.v4, p.v5, p.v4, device.AdamW{}, device.Hashes{Sums: p.sums}) },
	"AdamW sums": func(p *arguments) {
		p.l.AdamW(p.v4, p.v4, p.v4, p.v4, device.AdamW{}, device.Hashes{Sums: p.sums.Slice(0, 1)})
	},
	"Momentum": func(p *arguments) {
		p.l.Momentum(p.v4, p.v5, p.v4, device.Momentum{}, device.Hashes{Sums: p.sums})
	},
	"Hash": func(p *arguments) { p.l.Hash(device.F32{N: 3}, 0) },
}

// testMisuse checks that every error that shapes reveal is reported by the lane, and that nothing
// is written.
func testMisuse(t *testing.T, open func(t testing.TB) device.Device) {
	d := openDevice(t, open)
	for name, run := range misuses {
		t.Run(name, func(t *testing.T) {
			e := newEnv(t, d, placement{})
			p := e.newArguments()
			if err := e.lane.Sync(); err != nil {
				t.Fatal(err)
			}
			before := p.readAll(e)
			run(p)
			err := e.lane.Sync()
			if err == nil {
				t.Fatal("no error")
			}
			// The lane cannot be used any more: later operators have no effect, and the first error
			// remains.
			p.l.Add(p.m, p.m, p.m)
			p.l.Hash(device.F32{N: 1}, 0)
			if again := e.lane.Sync(); again == nil || again.Error() != err.Error() {
				t.Errorf("the error became %v, it was %v", again, err)
			}
			e.lane = openLane(t, d)
			wantSame(e, "memory", p.readAll(e), before)
		})
	}
}

// readAll returns all memory that a misuse could overwrite.
func (p *arguments) readAll(e *env) []float32 {
	var all []float32
	for _, b := range []device.F32{p.m.Data, p.other.Data, p.odd.Data, p.w.Data, p.v4, p.v5, p.v6, p.qkv.Data, p.lanes.Data} {
		all = append(all, readBuf(e, b)...)
	}
	return all
}

// testMemory checks the contract of Malloc.
func testMemory(t *testing.T, open func(t testing.TB) device.Device) {
	d := openDevice(t, open)
	e := newEnv(t, d, placement{})
	for _, n := range []int{0, 1, 63, 4096, 1 << 17} {
		for range 2 { // the second time, the memory may be reused
			b, err := device.Alloc[uint32](d, n)
			if err != nil || b.Addr == 0 || b.Addr%64 != 0 {
				t.Fatalf("allocate %d words: address %x, error %v: want a multiple of 64", n, b.Addr, err)
			}
			wantSame(e, "fresh memory", readBuf(e, b), make([]uint32, n))
			filled := slices.Repeat([]uint32{guard}, n)
			device.Upload(e.lane, b, filled)
			wantSame(e, "uploaded memory", readBuf(e, b), filled)
			d.Free(b.Addr)
		}
	}
	d.Free(0)
	if addr, err := d.Malloc(-1); err == nil {
		t.Errorf("allocating -1 bytes gives %x", addr)
	}
	var full *device.OutOfMemory
	if addr, err := d.Malloc(1 << 60); !errors.As(err, &full) || full.Device != d.Name() || full.Asked != 1<<60 || full.Free < 0 || full.Free >= 1<<60 {
		t.Errorf("allocating 2^60 bytes gives %x, error %v: want an OutOfMemory error with the requested size and the free memory", addr, err)
	}
}

// testHostMemory copies between the device and host memory that the device has allocated.
func testHostMemory(t *testing.T, open func(t testing.TB) device.Device) {
	d := openDevice(t, open)
	e := newEnv(t, d, placement{})
	const n = 1<<20 + 1000 // large enough that a device may copy directly
	memory, free, err := device.AllocHost[int32](d, n)
	if err != nil {
		t.Fatal(err)
	}
	defer free()
	wantSame(e, "new host memory", memory[:1000], make([]int32, 1000))
	want := countUp(n)
	copy(memory, want)
	words, err := device.Alloc[int32](d, n)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Free(words.Addr)
	device.Upload(e.lane, words, memory)
	clear(memory) // the device has finished reading it
	wantSame(e, "what was uploaded", readBuf(e, words), want)
	device.Download(e.lane, memory[1:], words.Slice(0, n-1))
	wantSame(e, "what was downloaded", memory[1:], want[:n-1])
}

// countUp returns the numbers 1..n.
func countUp(n int) []int32 {
	x := make([]int32, n)
	for i := range x {
		x[i] = int32(i + 1)
	}
	return x
}

// testHosted tests devices whose memory the host can access.
func testHosted(t *testing.T, open func(t testing.TB) device.Device) {
	d := openDevice(t, open)
	e := newEnv(t, d, placement{})
	// large enough that a device may copy with several threads
	const lo, hi, n = 1000, 1<<20 + 2000, 1<<20 + 3000
	all, err := device.Alloc[int32](d, n)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Free(all.Addr)
	part := all.Slice(lo, hi)
	view := device.View(d, part)
	if view == nil {
		t.Skip("the host cannot access this device's memory")
	}
	if len(view) != part.N {
		t.Fatalf("a view of %d elements has %d", part.N, len(view))
	}
	wrote := countUp(part.N)
	device.Upload(e.lane, part, wrote)
	if err := e.lane.Sync(); err != nil {
		t.Fatal(err)
	}
	wantSame(e, "the view of what was uploaded", view, wrote)
	for i := range view {
		view[i]++
		wrote[i]++
	}
	device.Upload(e.lane, part, view)
	device.Download(e.lane, view, part)
	wantSame(e, "what was written through the view", readBuf(e, part), wrote)
	wantSame(e, "what is before the view", readBuf(e, all.Slice(0, lo)), make([]int32, lo))
	if device.View(d, all.Slice(lo, lo)) != nil {
		t.Error("an empty buffer has a view")
	}
}
