package coordinator

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// How long the leader remembers the report of a drained worker.
const (
	drainedLease   = 10 * time.Second // workers report every second
	undrainedLease = time.Minute      // the worker opens its device, and reports no more
)

// drainedWorkers are the workers that were started again after a drain, and wait.
type drainedWorkers struct {
	mu   sync.Mutex
	byID map[string]*drainedWorker
}

type drainedWorker struct {
	info      *rpcpb.WorkerInfo // never changes
	heard     time.Time
	undrained bool
}

// findWorker returns a worker whose lease has not ended, or nil. The caller holds the lock.
func (d *drainedWorkers) findWorker(id string, now time.Time) *drainedWorker {
	if w := d.byID[id]; w != nil && (now.Sub(w.heard) <= drainedLease || w.undrained && now.Sub(w.heard) <= undrainedLease) {
		return w
	}
	return nil
}

func (d *drainedWorkers) dropSilent(now time.Time) {
	maps.DeleteFunc(d.byID, func(id string, _ *drainedWorker) bool { return d.findWorker(id, now) == nil })
}

// recordReport renews the lease of a worker, and reports whether the worker may attach.
func (d *drainedWorkers) recordReport(info *rpcpb.WorkerInfo, now time.Time) (undrained bool, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	old := d.findWorker(info.Id, now)
	if old == nil {
		if d.dropSilent(now); len(d.byID) >= state.MaxWorkers {
			return false, status.Errorf(codes.ResourceExhausted, "at most %d drained workers are listed", state.MaxWorkers)
		}
	}
	if d.byID == nil {
		d.byID = map[string]*drainedWorker{}
	}
	undrained = old != nil && old.undrained
	d.byID[info.Id] = &drainedWorker{info, now, undrained}
	return undrained, nil
}

// undrainWorker reports whether the worker waits.
func (d *drainedWorkers) undrainWorker(id string, now time.Time) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	w := d.findWorker(id, now)
	if w != nil {
		w.undrained = true
	}
	return w != nil
}

// forgetAttached drops the workers that work again. Their next drain needs another undrain.
func (d *drainedWorkers) forgetAttached(attached map[string]attachedWorker) {
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.byID, func(id string, _ *drainedWorker) bool {
		w, here := attached[id]
		return here && !w.draining
	})
}

// listWorkers returns the workers by id.
func (d *drainedWorkers) listWorkers(now time.Time) (list []*rpcpb.WorkerInfo) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.dropSilent(now)
	for _, w := range d.byID {
		list = append(list, w.info)
	}
	slices.SortFunc(list, func(a, b *rpcpb.WorkerInfo) int { return strings.Compare(a.Id, b.Id) })
	return list
}

// drainService answers the calls that end a drain.
type drainService struct {
	rpcpb.UnimplementedDrainServiceServer
	service
}

// ReportDrained implements the service.
func (s *drainService) ReportDrained(
	ctx context.Context, req *rpcpb.ReportDrainedRequest,
) (*rpcpb.ReportDrainedResponse, error) {
	w := req.GetWorker()
	_, badLabels := job.LabelsOf(w.GetLabel())
	if err := errors.Join(checkName("worker id", w.GetId()), checkText("host", w.GetHost(), maxName), badLabels,
		checkText("device", w.GetDevice(), maxName), checkText("version", w.GetVersion(), maxName)); err != nil {
		return nil, status.Errorf(codes.InvalidArgument, "report drained worker: %v", err)
	}
	l, err := s.confirmLeader(ctx)
	if err != nil {
		return nil, err
	}
	undrained, err := l.drained.recordReport(&rpcpb.WorkerInfo{
		Id: w.Id, Host: w.Host, Device: w.Device, Label: w.Label, Version: w.Version, Programs: w.Programs,
		Drained: true, RingClear: s.c.cfg.Policy.SendsClear(), RingGrpc: s.c.cfg.Policy.GRPCRing,
	}, s.c.cfg.Now())
	return &rpcpb.ReportDrainedResponse{Undrained: undrained}, err
}

// UndrainWorker implements the service.
func (s *drainService) UndrainWorker(
	ctx context.Context, req *rpcpb.UndrainWorkerRequest,
) (*rpcpb.UndrainWorkerResponse, error) {
	l, err := s.confirmLeader(ctx)
	if err != nil {
		return nil, err
	}
	if l.drained.undrainWorker(req.Id, s.c.cfg.Now()) {
		return &rpcpb.UndrainWorkerResponse{}, nil
	}
	switch w, attached := l.public.Load().attached[req.Id]; {
	case !attached:
		return nil, status.Error(codes.NotFound, "no drained worker with this id waits. Start the worker")
	case w.draining:
		return nil, status.Error(codes.FailedPrecondition, "the worker is still leaving; it can be undrained after its next start")
	}
	return &rpcpb.UndrainWorkerResponse{Attached: true}, nil
}
