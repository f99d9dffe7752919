package worker

import (
	"context"
	"errors"
	"regexp"

	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// outcome says how a generation ended for this worker.
type outcome struct {
	*rpcpb.Holding       // for the leader
	jobErr         error // the job cannot go on, on any worker
	deviceErr      error // a *DeviceError: this process must end
}

// rpcPrefix is what gRPC puts before the text of an error. Users read how a generation ended.
var rpcPrefix = regexp.MustCompile(`rpc error: code = \w+ desc = `)

// ending works out the outcome of a generation whose goroutine has stopped training.
type ending struct {
	as      *assignment
	control *control
	replica *replica // nil if it was not opened
	cfg     *Config
}

// explainEnd describes the end of the generation by its error, which is nil after a planned end.
func (e *ending) explainEnd(err error) outcome {
	o := outcome{Holding: e.describeHolding(err)}
	o.Reason = rpcpb.LeftReason_LEFT_REASON_FAULT
	if err == nil {
		o.Reason = rpcpb.LeftReason_LEFT_REASON_PLANNED
		return o
	}
	if e.control.ctx.Err() != nil {
		// The error follows from the end of the generation, and no member is to blame.
		o.How = context.Cause(e.control.ctx).Error()
		return o
	}
	o.How = rpcPrefix.ReplaceAllString(err.Error(), "")
	if isOwnFault(err) {
		o.Reason = rpcpb.LeftReason_LEFT_REASON_OWN_FAULT
	}
	switch fault, isFault := errors.AsType[*allreduce.Fault](err); {
	case training.IsJobError(err):
		o.jobErr = err
	case isFault && fault.HasCulprit && len(fault.Diverged) < e.as.size:
		// If all states differ, the first member in the list is not more to blame than the others.
		if fault.Culprit < 0 || int(fault.Culprit) >= e.as.size {
			break // a neighbour sent this rank while the links were opened
		}
		o.Culprit, o.Hung = e.as.Members[fault.Culprit].WorkerId, fault.Hung
		o.Relayed = fault.Relayed
		if fault.Culprit == e.as.rank && fault.Err != nil {
			o.How = rpcPrefix.ReplaceAllString(fault.Err.Error(), "")
		} else if fault.How == allreduce.HowCut {
			o.How = fault.How
		}
	}
	return o
}

// isOwnFault reports whether an error says nothing about the job: the disk of this machine is full,
// for example, or a store does not answer.
func isOwnFault(err error) bool {
	return errors.As(err, new(*training.MachineError)) || errors.Is(err, checkpoints.ErrUnavailable)
}

// checkDevice looks after an error whether the device has failed. It returns the error that
// explains the end of the generation, and a *DeviceError or nil.
func (e *ending) checkDevice(err error) (_, deviceErr error) {
	if err == nil || e.replica == nil {
		return err, nil
	}
	broken := e.replica.DeviceError()
	if broken == nil {
		return err, nil
	}
	if !errors.Is(err, broken) {
		err = e.as.blameSelf(broken)
	}
	return err, &DeviceError{e.cfg.Device.Name(), broken}
}
