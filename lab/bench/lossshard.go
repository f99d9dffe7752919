package bench

import (
	"errors"
	"fmt"

	"github.com/ringleader-dev/ringleader/worker/device"
)

// lossShard is a lossProblem on a device, with a lane that computes it.
type lossShard struct {
	*lossProblem
	buffers *allocations
	lane    device.Lane
	args    device.AllAction
	out     device.F64 // the loss, and its derivative by the logarithm of the temperature
	du, di  device.Mat // gradients of users' tokens and of items
}

func openLossShard(dev device.Device, p *lossProblem, dtype string) (_ *lossShard, err error) {
	b := &allocations{dev: dev}
	s := &lossShard{lossProblem: p, buffers: b}
	if s.lane, err = dev.NewLane(nil); err != nil {
		return nil, err
	}
	if dtype == "bfloat16" {
		s.lane.SetPrecision(device.BFloat16)
	}
	s.args = device.AllAction{
		Users: uploadMatrix(b, s.lane, p.u, p.dim),
		Items: uploadMatrix(b, s.lane, p.v, p.dim),
		Pool:  p.pool, PoolBias: upload(b, s.lane, p.poolBias), Mask: upload(b, s.lane, p.mask),
		Seg: device.Segments{Host: p.offsets, Dev: upload(b, s.lane, p.offsets)},
		Lo:  p.lo, Hi: p.hi, Weight: upload(b, s.lane, p.weight),
		Positive: upload(b, s.lane, p.positive), PosBias: upload(b, s.lane, p.posBias), InvTau: lossInvTau,
	}
	s.out = upload(b, s.lane, make([]float64, 2))
	s.du = uploadMatrix(b, s.lane, make([]float32, len(p.u)), p.dim)
	s.di = uploadMatrix(b, s.lane, make([]float32, len(p.v)), p.dim)
	if err := errors.Join(b.err, s.lane.Sync()); err != nil {
		return nil, errors.Join(err, s.close())
	}
	return s, nil
}

// downloadBuffer copies a buffer to the host. The copy is complete after the lane's next Sync.
func downloadBuffer[T device.Number](s *lossShard, b device.Buf[T]) []T {
	x := make([]T, b.N)
	device.Download(s.lane, x, b)
	return x
}

// computeLoss computes the loss and both gradients, and waits for the results.
func (s *lossShard) computeLoss() error {
	device.Zero(s.lane, s.out)
	s.lane.DenseAllAction(s.out, s.du, s.di, &s.args)
	return s.lane.Sync()
}

func (s *lossShard) close() error {
	defer s.buffers.free()
	return s.lane.Close()
}

// lossDigest hashes the losses and gradients of all shards.
func lossDigest(shards []*lossShard) (string, error) {
	var sum uint64
	for _, s := range shards {
		for _, x := range []device.F32{{Addr: s.out.Addr, N: 2 * s.out.N}, s.du.Data, s.di.Data} {
			sum = sum*0x9E3779B97F4A7C15 + s.lane.Hash(x, 0)
		}
		if err := s.lane.Sync(); err != nil {
			return "", err
		}
	}
	return fmt.Sprintf("%016x", sum), nil
}
