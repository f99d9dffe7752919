package coordinator

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ringleader-dev/ringleader/coordinator/schedule"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

var deviceKinds = []string{"cpu", "cuda"}

// demandService tells pools how many workers to run.
type demandService struct {
	rpcpb.UnimplementedDemandServiceServer
	service
}

// GetDemand implements the service.
func (s *demandService) GetDemand(ctx context.Context, req *rpcpb.GetDemandRequest) (*rpcpb.GetDemandResponse, error) {
	if err := checkDemand(req); err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	l, err := s.confirmLeader(ctx)
	if err != nil {
		return nil, err
	}
	kind := schedule.WorkerKind{
		Device: req.Device, Labels: req.Label, AnyLabels: req.AnyLabels, Class: req.NumericsClass, NoPrograms: req.NoPrograms,
	}
	if req.Max != nil && !req.AnyLabels {
		kind.Max = new(int(*req.Max))
	}
	wanted, known := l.countWanted(ctx, kind)
	if !known {
		return nil, s.notLeader(ctx)
	}
	return &rpcpb.GetDemandResponse{Wanted: int32(wanted)}, nil
}

func checkDemand(req *rpcpb.GetDemandRequest) error {
	if !slices.Contains(deviceKinds, req.Device) {
		return fmt.Errorf("device %.100q: want cpu or cuda", req.Device)
	}
	if _, err := job.LabelsOf(req.Label); err != nil {
		return fmt.Errorf("label %w", err)
	}
	if req.GetMax() < 0 {
		return fmt.Errorf("max %d: want 0 or more", req.GetMax())
	}
	return checkText("class", req.NumericsClass, maxName)
}

// demandLife is how long the leader reuses an answer while the log and the pools stay the same.
const demandLife = time.Second

// demandSnapshot is the cluster at one moment. It belongs to the leader's loop, but callers run its
// functions.
type demandSnapshot struct {
	at     time.Time
	view   schedule.View
	counts map[string]func() int // by WorkerKind.Key; each computes its answer only once
}

// countWanted computes the demand outside the leader's loop, since that takes several allocations.
// The demand is unknown if the term or ctx ends first.
func (l *leadership) countWanted(ctx context.Context, kind schedule.WorkerKind) (wanted int, known bool) {
	select {
	case l.counting <- struct{}{}:
		defer func() { <-l.counting }()
	case <-ctx.Done():
		return 0, false
	}
	answer := make(chan func() int, 1)
	l.postEvent(ctx, func() error {
		answer <- l.prepareCount(kind)
		return nil
	})
	select {
	case count := <-answer:
		return count(), true
	case <-l.done:
	case <-ctx.Done():
	}
	return 0, false
}

// prepareCount records a call for the demand, and returns a function that any goroutine may run.
func (l *leadership) prepareCount(kind schedule.WorkerKind) func() int {
	now := l.c.cfg.Now()
	lenders, isNew := l.lenders.WithCall(now, kind)
	l.lenders = lenders
	l.due = l.due || isNew
	s := l.demand
	if s == nil || isNew || now.Sub(s.at).Abs() >= demandLife || s.view.State.Index != l.c.fsm.View().Index {
		s = &demandSnapshot{now, l.scheduleView().Snapshot(), map[string]func() int{}}
		l.demand = s
	}
	key := kind.Key()
	if s.counts[key] == nil {
		s.counts[key] = sync.OnceValue(func() int { return schedule.CountWanted(s.at, s.view, l.c.cfg.Policy, kind) })
	}
	return s.counts[key]
}

// endBackoff restores the full demand of a job whose owner may have removed the cause of refusals.
// If the term ends first, the next leader knows no back-off anyway.
func (l *leadership) endBackoff(ctx context.Context, job string) {
	l.postEvent(ctx, func() error {
		if l.backoffs.Holds(job) {
			l.backoffs.End(job)
			l.exclusions.RecordRetry(l.c.cfg.Now(), job)
			l.demand = nil
			l.due = true
		}
		return nil
	})
}

// scrapeLimit bounds how long a scrape of the metrics waits for the leader's loop.
const scrapeLimit = 3 * time.Second

func (l *leadership) collectDemand(gauge setGauge) {
	ctx, cancel := context.WithTimeout(l.c.ctx, scrapeLimit)
	defer cancel()
	for _, device := range deviceKinds {
		if wanted, known := l.countWanted(ctx, schedule.WorkerKind{Device: device, AnyLabels: true}); known {
			gauge(workersWanted, float64(wanted), device)
		}
	}
}
