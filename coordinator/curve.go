package coordinator

import (
	"maps"
	"slices"
	"sync"

	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// maxCurve is the largest number of points that the leader keeps of a job. The whole curve is in
// the job's store.
const maxCurve = 1024

// curves are the steps of the jobs since this node leads. When a curve is full, every second point
// is dropped, and from then on every second step is left out.
type curves struct {
	mu    sync.Mutex
	byJob map[string]*curve
}

type curve struct {
	points []*rpcpb.CurvePoint
	apart  int64 // steps between points
}

func (c *curves) add(p *rpcpb.Progress) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byJob == nil {
		c.byJob = map[string]*curve{}
	}
	k := c.byJob[p.JobId]
	if k == nil {
		k = &curve{apart: 1}
		c.byJob[p.JobId] = k
	}
	for n := len(k.points); n > 0 && k.points[n-1].Step >= p.Step; n-- { // made again after a fault
		k.points = k.points[:n-1]
	}
	if p.Step%k.apart != 0 {
		return
	}
	k.points = append(k.points, &rpcpb.CurvePoint{Step: p.Step, Loss: p.Loss, UsersPerS: p.UsersPerS, TimeMs: p.TimeMs})
	if len(k.points) == maxCurve {
		k.apart *= 2
		k.points = slices.DeleteFunc(k.points, func(old *rpcpb.CurvePoint) bool { return old.Step%k.apart != 0 })
	}
}

// read returns a job's points, which never change.
func (c *curves) read(job string) []*rpcpb.CurvePoint {
	c.mu.Lock()
	defer c.mu.Unlock()
	if k := c.byJob[job]; k != nil {
		return slices.Clone(k.points)
	}
	return nil
}

const maxSketch = 40

// sketch returns some losses of a job, evenly over its points.
func (c *curves) sketch(job string) (losses []float64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	k := c.byJob[job]
	if k == nil {
		return nil
	}
	for i := range min(len(k.points), maxSketch) {
		losses = append(losses, k.points[i*len(k.points)/min(len(k.points), maxSketch)].Loss)
	}
	return losses
}

// forget drops the curves of jobs that are over.
func (c *curves) forget(isOver func(job string) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.byJob, func(job string, _ *curve) bool { return isOver(job) })
}
