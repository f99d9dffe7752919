//go:build cuda

package cuda

import (
	"errors"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"unsafe"

	"gorgonia.org/cu"

	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/cuda/blaslt"
)

// gpu is one GPU.
type gpu struct {
	name, class string
	lanes       int
	dev         cu.Device
	ctx         cu.CUContext
	modules     []cu.Module
	kernels     map[string]cu.Function
	hopper      *hopper      // nil unless the GPU runs the kernels in kernels/hopper
	noBFloat16  error        // see BFloat16Missing
	baseline    int64        // bytes in use when the device was opened
	peak        atomic.Int64 // maximum of bytes in use since then

	lost      atomic.Bool     // the context cannot be used any more, so nothing can be freed
	library   *blaslt.Library // nil: this package's kernels compute products
	products  string          // describes what computes products, for users
	noLibrary error           // see Info
	advice    string          // see Advice
	declined  declinedProducts

	report func(device.Launch) // see ReportLaunches
	check  selfCheck
	loans  loans
	pinned pinnedRanges
	firstUses
	allocated sync.Map // the bytes at each address of allocateOnce

	mu     sync.Mutex
	sizes  map[uintptr]int // size of each allocation in bytes
	open   int             // number of open lanes
	closed bool
}

var _ device.Device = (*gpu)(nil)

// List returns the GPUs of this machine, including those that this process cannot open.
func List() ([]Info, error) {
	n, err := countGPUs()
	if err != nil {
		return nil, err
	}
	all := make([]Info, n)
	for i := range all {
		if all[i], err = describeGPU(i); err != nil {
			return nil, fmt.Errorf("list cuda devices: %w", nameError(err))
		}
	}
	return all, nil
}

// Count returns the number of GPUs that the driver finds. It opens none.
func Count() (int, error) { return countGPUs() }

// describeGPU reads the properties of a GPU. It opens the GPU, because the numerics class depends
// on the libraries that can be loaded.
func describeGPU(ordinal int) (Info, error) {
	info, err := readHardware(ordinal)
	if err != nil {
		return Info{}, err
	}
	d, err := Open(ordinal, Options{})
	if err != nil {
		info.Problem = err
		return info, nil
	}
	info.Class, info.Products, info.Limit = d.Class(), Products(d), device.CheckPrecision(d, "bfloat16")
	info.NoLibrary = d.(*gpu).noLibrary
	info.NoPinning = d.(*gpu).tryPinning()
	info.Problem = d.Close()
	return info, nil
}

func readHardware(ordinal int) (Info, error) {
	dev, err := cu.GetDevice(ordinal)
	if err != nil {
		return Info{}, err
	}
	model, err1 := dev.Name()
	major, minor, err2 := dev.ComputeCapability()
	bytes, err3 := dev.TotalMem()
	exclusive, err4 := isExclusive(dev)
	return Info{Name: nameOf(ordinal), Model: model, Arch: fmt.Sprintf("sm_%d%d", major, minor), Bytes: bytes, IsExclusive: exclusive}, errors.Join(err1, err2, err3, err4)
}

func nameOf(ordinal int) string { return fmt.Sprintf("cuda:%d", ordinal) }

// Open opens the GPU with the given number and loads the kernels.
func Open(ordinal int, o Options) (device.Device, error) {
	if o.Lanes < 0 {
		return nil, fmt.Errorf("open %s: lanes is %d: want 0 (one) or more", nameOf(ordinal), o.Lanes)
	}
	n, err := countGPUs()
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", nameOf(ordinal), err)
	}
	if ordinal < 0 || ordinal >= n {
		return nil, fmt.Errorf("open %s: this machine has %d GPUs, counted from 0", nameOf(ordinal), n)
	}
	d := &gpu{name: nameOf(ordinal), lanes: max(o.Lanes, 1), kernels: make(map[string]cu.Function), sizes: make(map[uintptr]int)}
	d.watcher = o.Watcher
	if d.dev, err = cu.GetDevice(ordinal); err != nil {
		return nil, fmt.Errorf("open %s: %w", d.name, addRemedy(err))
	}
	if err := checkGPU(d.dev, o); err != nil {
		return nil, fmt.Errorf("open %s: %w", d.name, addRemedy(err))
	}
	// By default, a thread that waits for the GPU spins and takes a core from the batches and the
	// all-reduce. A driver that refuses the flag still computes correctly.
	_ = d.dev.SetPrimaryCtxFlags(cu.SchedBlockingSync)
	if d.ctx, err = d.dev.RetainPrimaryCtx(); err != nil {
		return nil, fmt.Errorf("open %s: %w", d.name, addRemedy(err))
	}
	if err = d.withContext(d.loadKernels); err == nil {
		err = d.withContext(func() error { return d.openProducts(o.OwnProducts) })
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open %s: %w", d.name, addRemedy(err)), d.releaseAll())
	}
	if d.library == nil && !o.OwnProducts && d.advice == "" {
		d.advice = withoutLibrary
	}
	if d.baseline, err = d.bytesInUse(); err != nil {
		return nil, errors.Join(fmt.Errorf("open %s: %w", d.name, addRemedy(err)), d.releaseAll())
	}
	if o.WarmUp {
		// Without memory for the small products the GPU opens all the same. The first job then
		// fails with an error that names the fields to lower.
		if err := d.warmUp(); err != nil && !errors.As(err, new(*device.OutOfMemory)) {
			return nil, errors.Join(fmt.Errorf("open %s: warm up: %w", d.name, addRemedy(err)), d.Close())
		}
	}
	return d, nil
}

// warmUp computes a small product of each kind that training uses. It also hashes, as a worker does
// before it joins its gang and has a heartbeat there.
func (d *gpu) warmUp() error {
	l, err := d.NewLane(nil)
	if err != nil {
		return err
	}
	const n = 128
	buf, err := device.Alloc[float32](d, 3*n*n)
	if err != nil {
		return errors.Join(err, l.Close())
	}
	a, b, c := device.Matrix(buf, n, n), device.Matrix(buf.Slice(n*n, buf.N), n, n), device.Matrix(buf.Slice(2*n*n, buf.N), n, n)
	l.Zero(buf.Addr, buf.Bytes())
	l.Hash(buf, 0)
	for _, precision := range d.listPrecisions() {
		l.SetPrecision(precision)
		l.MatMul(c, 1, a, false, b, true, 0)  // forward
		l.MatMul(c, 1, a, false, b, false, 0) // gradient of the input
		l.MatMul(c, 1, a, true, b, false, 1)  // gradient of the weight
	}
	err = errors.Join(l.Sync(), l.Close())
	d.Free(buf.Addr)
	return err
}

// withContext runs f with the device's context current. A context is current for a thread, and
// goroutines move between threads.
func (d *gpu) withContext(f func() error) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err := cu.SetCurrentContext(d.ctx); err != nil {
		return nameError(err)
	}
	return nameError(f())
}

// Name returns "cuda:0", or the same with another number.
func (d *gpu) Name() string { return d.name }

// Class returns, for example, "cuda/sm_90/9f3a1c20/cublaslt-13.1.0/132sm-5d01c3f7": the
// architecture and a hash of the compiled kernels. If cuBLASLt computes products, its version, the
// number of multiprocessors and a hash of the algorithms that it selects follow. They end with
// "-resplit" where plans avoid a defect of the library: see blaslt.Library.AvoidSplitDefect.
func (d *gpu) Class() string { return d.class }

const withoutLibrary = "the GPU has no cuBLASLt, so slower kernels compute the matrix products; install the wheel's extra [cuda] " +
	"or the Python package nvidia-cublas-cu12, which changes the numerics class. 'ringleader devices' shows what was tried"

// Advice implements device.Advisor.
func (d *gpu) Advice() string { return d.advice }

// Lanes returns the number of shards that the device computes concurrently.
func (d *gpu) Lanes() int { return d.lanes }

// NewLane opens a lane, which is a CUDA stream.
func (d *gpu) NewLane(heartbeat *atomic.Uint64) (device.Lane, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed {
		return nil, errors.New("open lane: the device is closed")
	}
	l := &lane{dev: d, progress: progress{heartbeat: heartbeat}}
	if err := d.withContext(l.openStream); err != nil {
		return nil, fmt.Errorf("open lane of %s: %w", d.name, err)
	}
	d.open++
	return l, nil
}

// Close frees all memory of the device. All lanes must be closed first.
func (d *gpu) Close() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.open > 0 {
		return fmt.Errorf("close %s: %d lanes are still open", d.name, d.open)
	}
	if d.closed {
		return nil
	}
	d.closed = true
	if err := d.releaseAll(); err != nil {
		return fmt.Errorf("close %s: %w", d.name, err)
	}
	return nil
}

// releaseAll frees everything that the device holds. It ignores errors of a lost device.
func (d *gpu) releaseAll() error {
	err := errors.Join(d.withContext(func() error {
		d.loans.mu.Lock()
		defer d.loans.mu.Unlock()
		errs := []error{d.loans.freeAll()}
		for addr := range d.sizes {
			errs = append(errs, d.freeMemory(addr))
		}
		clear(d.sizes)
		for start := range d.pinned.Range {
			errs = append(errs, cu.MemFreeHost(start.(unsafe.Pointer)))
		}
		d.pinned.Clear()
		if d.library != nil {
			errs = append(errs, d.library.Close())
		}
		for _, m := range d.modules {
			errs = append(errs, m.Unload())
		}
		return errors.Join(errs...)
	}), d.dev.ReleasePrimaryCtx())
	if d.lost.Load() {
		return nil
	}
	return err
}
