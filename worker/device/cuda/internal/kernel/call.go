// Package kernel has a typed function for each kernel of ../../kernels, which packs its arguments.
// The functions are derived from the kernels' parameters:
//
//	go test ./worker/device/cuda/internal/kernel -update
package kernel

import (
	"math"

	"github.com/ringleader-dev/ringleader/worker/device"
)

// Call is a kernel with its arguments.
type Call struct {
	Name    string
	Threads int // of a block; at first the kernel's __launch_bounds__
	Shared  int // bytes of dynamic shared memory
	// Maps are the matrices of the first parameters, which the kernel gets as tensor maps.
	Maps []device.Mat16
	// Slots has 8 bytes for each other parameter, of which the kernel reads the lower ones.
	Slots []uint64
	// These are the counts of device.Launch.
	Read, Written, Operations, Needed int
}

// WithThreads returns the call with fewer threads in a block.
func (c Call) WithThreads(threads int) Call {
	c.Threads = threads
	return c
}

// WithShared returns the call with dynamic shared memory: up to 48 KiB, except for HopperImages.
func (c Call) WithShared(bytes int) Call {
	c.Shared = bytes
	return c
}

// WithOperations returns the call with the counts of its products.
func (c Call) WithOperations(done, needed int) Call {
	c.Operations, c.Needed = done, needed
	return c
}

// access says what a kernel does with memory.
type access int

const (
	reads access = 1 << iota
	writes
)

// argument is a value of Go, as one to three parameters of a kernel.
type argument struct {
	slots  []uint64
	bytes  int // of the memory at slots[0]
	access access
	maps   []device.Mat16
}

func newCall(name string, threads int, arguments ...argument) Call {
	c := Call{Name: name, Threads: threads, Slots: make([]uint64, 0, 2*len(arguments))}
	for _, a := range arguments {
		c.Slots, c.Maps = append(c.Slots, a.slots...), append(c.Maps, a.maps...)
		if a.access&reads != 0 {
			c.Read += a.bytes
		}
		if a.access&writes != 0 {
			c.Written += a.bytes
		}
	}
	return c
}

func buffer[T device.Number](a access, b device.Buf[T]) argument {
	return argument{slots: []uint64{uint64(b.Addr)}, bytes: b.Bytes(), access: a}
}

func strided(a access, m Matrix) argument {
	return argument{slots: []uint64{uint64(m.Addr), uint64(m.Stride)}, bytes: m.Bytes(), access: a}
}

func mapped(m device.Mat16) argument {
	return argument{maps: []device.Mat16{m}, bytes: m.Data.Bytes(), access: reads}
}

func integer[T int | uint32 | uint64](n T) argument { return argument{slots: []uint64{uint64(n)}} }
func single(x float32) argument                     { return integer(math.Float32bits(x)) }
func double(x float64) argument                     { return integer(math.Float64bits(x)) }

func boolean(yes bool) argument {
	if yes {
		return integer(1)
	}
	return integer(0)
}

// dropout becomes key, threshold and keep. The random number is an integer, so "at least rate*2^24"
// is equivalent to "at least its ceiling".
func dropout(d device.Dropout) argument {
	threshold := math.Ceil(float64(d.Rate) * (1 << 24))
	return argument{slots: []uint64{d.Key, uint64(threshold), uint64(math.Float32bits(1 - d.Rate))}}
}
