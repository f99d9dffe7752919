package gpucheck

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"math"
	"slices"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/recommender/recsource"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/devices"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// tolerances has the largest relative errors that rounding explains, by precision.
var tolerances = map[string]struct{ loss, gradient float64 }{
	"float32":  {1e-4, 1e-3},
	"bfloat16": {5e-3, 6e-2},
}

// smallestShare is the part of the whole gradient's norm below which a tensor's own norm is no
// measure for its error: its terms have cancelled out.
const smallestShare = 1e-2

// gradient is the result of a job's first shard.
type gradient struct {
	loss    float64
	values  []float32
	tensors []training.Tensor
}

// checkGradients compares each GPU with the CPU.
func (c *checker) checkGradients(ctx context.Context, file jobFile, precision string) {
	for _, g := range c.gpus {
		c.runCheck(ctx, fmt.Sprintf("gradient in %s on %s", precision, g.Name), func() (string, error) {
			if err := findObstacle(g, precision); err != nil {
				return "", err
			}
			return c.compareInChild(ctx, comparison{Job: file, GPU: g.Name})
		})
	}
}

// comparison computes the first shard of a job on a GPU, and compares it with a reference.
type comparison struct {
	Job jobFile
	GPU string
	// WithOwnProducts takes the reference from the same GPU without cuBLASLt, instead of from the
	// CPU. The shard then shrinks until it fits into the GPU's memory.
	WithOwnProducts bool
}

func (c *checker) compareInChild(ctx context.Context, x comparison) (string, error) {
	o, err := askChild(ctx, c.opener, task{Comparison: &x})
	return o.Found, err
}

func (x *comparison) run(ctx context.Context, opener open.Opener) (string, error) {
	spec, err := x.Job.load(ctx, opener)
	if err != nil {
		return "", err
	}
	what := spec.What
	if !x.WithOwnProducts {
		return x.compareWith(ctx, opener, what, devices.DeviceOptions{Name: "cpu"}, "the CPU")
	}
	for {
		found, err := x.compareWith(ctx, opener, what, devices.DeviceOptions{Name: x.GPU, OwnProducts: true}, "Ringleader's own products")
		if errors.As(err, new(*device.OutOfMemory)) && what.UsersPerShard > 1 {
			what.UsersPerShard /= 2
			continue
		}
		size := fmt.Sprintf("with %d users", what.UsersPerShard)
		if what.UsersPerShard < spec.What.UsersPerShard {
			size += fmt.Sprintf(", since %d do not fit into the GPU's memory", 2*what.UsersPerShard)
		}
		if err != nil {
			return "", fmt.Errorf("%s: %w", size, err)
		}
		return size + ": " + found, nil
	}
}

func (x *comparison) compareWith(ctx context.Context, opener open.Opener, what job.What, on devices.DeviceOptions, name string) (string, error) {
	reference, err := computeGradient(ctx, opener, what, on)
	if err != nil {
		return "", fmt.Errorf("compute with %s: %w", name, err)
	}
	got, err := computeGradient(ctx, opener, what, devices.DeviceOptions{Name: x.GPU})
	if err != nil {
		return "", err
	}
	found, err := compareGradients(got, reference, cmp.Or(what.Precision, "float32"), name)
	if err != nil {
		return "", err
	}
	hash := fnv.New64a()
	err = binary.Write(hash, binary.LittleEndian, got.values)
	return fmt.Sprintf("%s; its bits have the hash %016x", found, hash.Sum64()), err
}

func computeGradient(ctx context.Context, opener open.Opener, what job.What, on devices.DeviceOptions) (g gradient, err error) {
	data, closeData, err := opener.OpenData(ctx, what.Data)
	if err != nil {
		return g, err
	}
	defer func() { err = errors.Join(err, closeData()) }()
	source, err := recsource.OnData(ctx, what, data)
	if err != nil {
		return g, err
	}
	defer source.Close()
	if err := source.OpenShards(ctx, 0); err != nil {
		return g, err
	}
	on.Lanes = 1
	dev, err := devices.OpenDevice(on)
	if err != nil {
		return g, err
	}
	defer func() { err = errors.Join(err, dev.Close()) }()
	return computeFirstShard(ctx, source, dev)
}

func computeFirstShard(ctx context.Context, source training.Source, dev device.Device) (g gradient, err error) {
	g.tensors = source.Model().Tensors
	size := training.SizeOf(g.tensors)
	g.values = make([]float32, size)
	params := make([]float32, size)
	if err := source.Init(params); err != nil {
		return g, err
	}
	amplifyMatrices(params, g.tensors)
	on := training.Lane{Device: dev}
	for _, vector := range []*device.F32{&on.Params, &on.Grad} {
		if *vector, err = device.Alloc[float32](dev, size); err != nil {
			return g, err
		}
		defer dev.Free(vector.Addr)
	}
	if on.Lane, err = dev.NewLane(nil); err != nil {
		return g, err
	}
	defer func() { err = errors.Join(err, on.Lane.Close()) }()
	device.Upload(on.Lane, on.Params, params)
	device.Upload(on.Lane, on.Grad, g.values)
	gradients, err := source.OpenLane(on)
	if err != nil {
		return g, err
	}
	defer gradients.Close()
	result, err := gradients.Gradient(ctx, 0, 0, nil)
	if err != nil {
		return g, err
	}
	g.loss = result.Loss
	device.Download(on.Lane, g.values, on.Grad)
	return g, on.Lane.Sync()
}

// amplifyMatrices gives each linear map outputs about as large as its inputs. With the small first
// weights, attention is nearly uniform, and wrong gradients of queries and keys would hardly show.
func amplifyMatrices(params []float32, tensors []training.Tensor) {
	for _, t := range tensors {
		weights := params[t.Offset:][:t.Len()]
		_, norm := measureDistance(weights, weights)
		if !t.Decay || norm == 0 {
			continue
		}
		factor := float32(math.Sqrt(float64(slices.Max(t.Shape))) / norm)
		for i := range weights {
			weights[i] *= factor
		}
	}
}

// compareGradients describes the errors of a result. It fails if rounding cannot explain them.
func compareGradients(got, reference gradient, precision, referenceName string) (string, error) {
	allowed := tolerances[precision]
	lossError := math.Abs(got.loss/reference.loss - 1)
	if math.IsNaN(lossError) || lossError > allowed.loss {
		return "", fmt.Errorf("the loss is %.7g, and %.7g with %s; expected a relative error of at most %.0e", got.loss, reference.loss, referenceName, allowed.loss)
	}
	_, wholeNorm := measureDistance(got.values, reference.values)
	largest := 0.0
	for _, t := range reference.tensors {
		end := t.Offset + t.Len()
		distance, norm := measureDistance(got.values[t.Offset:end], reference.values[t.Offset:end])
		relative := distance / max(norm, smallestShare*wholeNorm)
		if math.IsNaN(relative) || relative > allowed.gradient {
			return "", fmt.Errorf("the gradient of %s differs from that with %s by %.1e of its norm; expected at most %.0e", t.Name, referenceName, relative, allowed.gradient)
		}
		largest = max(largest, relative)
	}
	return fmt.Sprintf("relative to %s, the loss differs by %.1e, and each tensor's gradient by at most %.1e", referenceName, lossError, largest), nil
}

// measureDistance returns the distance between two vectors, and the second vector's norm.
func measureDistance(got, reference []float32) (distance, norm float64) {
	for i, x := range reference {
		distance = math.Hypot(distance, float64(got[i])-float64(x))
		norm = math.Hypot(norm, float64(x))
	}
	return distance, norm
}
