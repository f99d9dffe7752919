package coordinator

import (
	"context"
	"fmt"
	"slices"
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
	wanted, known := l.countWanted(ctx, schedule.WorkerKind{
		Device: req.Device, Labels: req.Label, AnyLabels: req.AnyLabels, Class: req.NumericsClass, NoPrograms: req.NoPrograms,
	})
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
	return checkText("class", req.NumericsClass, maxName)
}

// countWanted asks the leader's loop for the demand. It is unknown if the term or ctx ends first.
func (l *leadership) countWanted(ctx context.Context, kind schedule.WorkerKind) (wanted int, known bool) {
	answer := make(chan int, 1)
	l.postEvent(ctx, func() error {
		if ctx.Err() == nil {
			answer <- schedule.CountWanted(l.c.cfg.Now(), l.scheduleView(), l.c.cfg.Policy, kind)
		}
		return nil
	})
	select {
	case wanted = <-answer:
		return wanted, true
	case <-l.done:
	case <-ctx.Done():
	}
	return 0, false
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
