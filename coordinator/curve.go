package coordinator

import (
	"maps"
	"slices"
	"sync"

	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/proto/logpb"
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

// forget drops the curves of jobs that are over.
func (c *curves) forget(isOver func(job string) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.byJob, func(job string, _ *curve) bool { return isOver(job) })
}

// readCurve returns the points of a job: those of its sketch, then those that this leader has seen.
// A job that has ended has only its sketch, which every leader knows, unless the log lacks one.
// newest may be nil.
func (l *leadership) readCurve(j *logpb.Job, newest *rpcpb.Progress) (points []*rpcpb.CurvePoint) {
	var seen []*rpcpb.CurvePoint
	if !state.Ended(j) || j.Sketch == nil {
		seen = l.curves.read(j.Id)
		if n := len(seen); newest != nil && (n == 0 || seen[n-1].Step < newest.Step) {
			seen = append(seen, &rpcpb.CurvePoint{Step: newest.Step, Loss: newest.Loss, UsersPerS: newest.UsersPerS, TimeMs: newest.TimeMs})
		}
	}
	for i, step := range j.Sketch.GetSteps() {
		if len(seen) == 0 || step < seen[0].Step {
			points = append(points, &rpcpb.CurvePoint{Step: step, Loss: j.Sketch.Losses[i], UsersPerS: j.Sketch.UsersPerS[i]})
		}
	}
	return append(points, seen...)
}

// The largest numbers of points in the log's sketch of a job, and of losses in a list of jobs.
const maxSketch, maxListed = 128, 40

func newSketch(points []*rpcpb.CurvePoint) *logpb.Sketch {
	k := &logpb.Sketch{}
	for _, p := range thinPoints(points, maxSketch) {
		k.Steps, k.Losses, k.UsersPerS = append(k.Steps, p.Step), append(k.Losses, p.Loss), append(k.UsersPerS, p.UsersPerS)
	}
	return k
}

// listLosses returns the losses that a list shows of a job.
func (l *leadership) listLosses(j *logpb.Job) (losses []float64) {
	for _, p := range thinPoints(l.readCurve(j, nil), maxListed) {
		losses = append(losses, p.Loss)
	}
	return losses
}

// thinPoints returns at most n points, about evenly over the steps, with the first and the last.
func thinPoints(points []*rpcpb.CurvePoint, n int) []*rpcpb.CurvePoint {
	if len(points) <= n {
		return points
	}
	first, last := points[0].Step, points[len(points)-1].Step
	findSlot := func(p *rpcpb.CurvePoint) int { return int(float64(p.Step-first) / float64(last-first) * float64(n-1)) }
	thin := []*rpcpb.CurvePoint{points[0]}
	for _, p := range points {
		if findSlot(p) > findSlot(thin[len(thin)-1]) {
			thin = append(thin, p)
		}
	}
	return thin
}
