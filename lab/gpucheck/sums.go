package gpucheck

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/devices"
)

// sumLengths are numbers of terms at which a defective cuBLASLt loses the last few, if it splits
// the sum: each is a little more than some parts of whole stages. See blaslt/splitdefect.go.
var sumLengths = []int{8577, 8648, 11528, 57608}

// sumSides are the sides of the square results. The smaller a result, the more parts its sums have.
var sumSides = []int{8, 64, 128, 256, 512, 768}

// longSums multiplies matrices of ones on a GPU. Such sums are exact in any order and in both
// precisions, so they show one lost term, which the tolerance for a gradient would hide.
type longSums struct {
	GPU, Precision string
	Sides          []int // ascending
}

func (c *checker) checkSums(ctx context.Context) {
	sides := sumSides
	if c.Small {
		sides = sides[:1]
	}
	for _, g := range selectOnePerClass(c.gpus) {
		for _, precision := range precisions {
			c.runCheck(ctx, fmt.Sprintf("long sums in %s on %s", precision, g.Name), func() (string, error) {
				if err := findObstacle(g, precision); err != nil {
					return "", err
				}
				o, err := askChild(ctx, c.opener, task{Sums: &longSums{g.Name, precision, sides}})
				return o.Found, err
			})
		}
	}
}

func (x *longSums) run() (_ string, err error) {
	dev, err := devices.OpenDevice(devices.DeviceOptions{Name: x.GPU, Lanes: 1})
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, dev.Close()) }()
	widest := slices.Max(x.Sides)
	size := widest * slices.Max(sumLengths)
	memory, err := device.Alloc[float32](dev, size+widest*widest)
	if err != nil {
		return "", err
	}
	defer dev.Free(memory.Addr)
	lane, err := dev.NewLane(nil)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, lane.Close()) }()
	if x.Precision == "bfloat16" {
		lane.SetPrecision(device.BFloat16)
	}
	ones, results := memory.Slice(0, size), memory.Slice(size, memory.N)
	device.Upload(lane, ones, slices.Repeat([]float32{1}, size))
	for _, side := range x.Sides {
		for _, terms := range sumLengths {
			if err := multiplyOnes(lane, device.Matrix(results, side, side), ones, terms); err != nil {
				return "", err
			}
		}
	}
	return fmt.Sprintf("products of ones with %d to %d terms are exact", slices.Min(sumLengths), slices.Max(sumLengths)), nil
}

// multiplyOnes checks a square product with each operand as it is stored, and transposed.
func multiplyOnes(lane device.Lane, result device.Mat, ones device.F32, terms int) error {
	wide, tall := device.Matrix(ones, result.Rows, terms), device.Matrix(ones, terms, result.Rows)
	got := make([]float32, result.Data.N)
	for _, a := range []device.Mat{tall, wide} {
		for _, b := range []device.Mat{tall, wide} {
			device.Zero(lane, result.Data)
			lane.MatMul(result, 1, a, a == tall, b, b == wide, 1)
			device.Download(lane, got, result.Data)
			if err := lane.Sync(); err != nil {
				return err
			}
			if i := slices.IndexFunc(got, func(sum float32) bool { return sum != float32(terms) }); i >= 0 {
				return fmt.Errorf("a sum of %d ones is %g in a product of %d x %[3]d elements; upgrade cuBLASLt, or start workers with --own-products",
					terms, got[i], result.Rows)
			}
		}
	}
	return nil
}
