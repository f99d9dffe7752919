package worker

import (
	"bytes"
	"context"
	"slices"
	"sync/atomic"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/hostprobe"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// A program's libraries choose their code by the CPU, so two workers of one numerics class may
// compute different gradients. Only a worker that has opened the program can measure that, so the
// leader cannot know it when it forms a gang. The measurement therefore travels with the state: a
// member compares itself with the holder or the checkpoint from which it gets the state, and leaves
// the job if it differs. The first gang prefers hosts like the one that has opened the job. It
// cannot demand them, because no worker may be of that kind.

const whereTrained = "that has trained this job so far"

// jobHost is the probe of the workers that train a job.
type jobHost struct {
	job   string
	probe string
}

// hostChecker compares this worker's host with those that train the job.
type hostChecker struct {
	as      *assignment
	replica *replica
	left    *atomic.Pointer[jobHost] // receives the host for which this worker leaves the job
}

// compareHosts returns a fault on all members if any of them computes differently than the member
// that chooseHost returns.
func (h *hostChecker) compareHosts(ctx context.Context, group *allreduce.Group) (err error) {
	step := h.replica.StateStep()
	first := allreduce.Part{Bytes: make([]byte, hostprobe.MaxText)}
	if first.Owner, err = h.chooseHost(ctx, group); err != nil {
		return err
	}
	if first.Owner == h.as.rank {
		copy(first.Bytes, h.replica.source.Model().HostProbe)
	}
	if err := group.Gather(ctx, step, hostBucket, []allreduce.Part{first}); err != nil {
		return err
	}
	// Members may have been sent different waivers, so each decides only about itself.
	refusal := h.checkHost(string(bytes.TrimRight(first.Bytes, "\x00")))
	leaving, err := h.findLowest(ctx, group, hostBucket+2, refusal != nil)
	switch {
	case refusal != nil:
		h.replica.DropState() // the leader takes a member without a state for unable
		return refusal
	case err == nil && leaving >= 0:
		return &allreduce.Fault{Culprit: leaving, HasCulprit: true, How: "computes differently on its CPU"}
	}
	return err
}

// chooseHost returns the same member on all of them: a holder of a trained state, or else the first
// one that computes like the machine that has opened the job, or else rank 0.
func (h *hostChecker) chooseHost(ctx context.Context, group *allreduce.Group) (ringleader.Rank, error) {
	if holders := h.as.Holders; len(holders) > 0 && h.as.ResumeStep > 0 {
		return ringleader.Rank(holders[0]), nil
	}
	isAlike := hostprobe.Compare(h.replica.source.Model().HostProbe, h.as.HostProbe, "") == ""
	rank, err := h.findLowest(ctx, group, hostBucket+1, isAlike)
	return max(rank, 0), err
}

// findLowest returns the lowest rank that passes true, or -1. All members call it.
func (h *hostChecker) findLowest(ctx context.Context, group *allreduce.Group, bucket uint32, isTrue bool) (ringleader.Rank, error) {
	flags := make([]int32, h.as.size)
	if isTrue {
		flags[h.as.rank] = 1
	}
	err := group.SumInt32(ctx, h.replica.StateStep(), bucket, flags)
	return ringleader.Rank(slices.Index(flags, 1)), err
}

// checkHostOfCheckpoint returns a fault if this worker computes differently than those that have
// written a checkpoint of the job itself. To continue another job's checkpoint is to ask for this
// cluster's workers, and the command of a local run has compared its machine already.
func (h *hostChecker) checkHostOfCheckpoint(m *checkpoints.Manifest) error {
	if !h.as.Clearance.GetStored() {
		return nil
	}
	return h.checkHost(m.Libraries[hostprobe.ManifestKey])
}

// checkHost returns a fault of this member if it computes differently than the host with a probe.
func (h *hostChecker) checkHost(probe string) error {
	err := hostprobe.Check(&h.as.spec.What, h.replica.source.Model().HostProbe, probe, whereTrained)
	if err == nil || !h.as.MayObject {
		return nil
	}
	h.left.Store(&jobHost{h.as.JobId, probe})
	return h.as.blameSelf(err)
}

// recallOtherHost refuses to prepare for a job that this worker has left for its host, so that the
// gang does not regroup in vain. A job without a gang or a checkpoint may begin on any host.
func (a *agent) recallOtherHost(r *replica, w *job.What, m *rpcpb.Prepare) error {
	known := a.otherHost.Load()
	if known == nil || known.job != m.JobId || m.Clearance != nil && !m.Clearance.Stored {
		return nil
	}
	return hostprobe.Check(w, r.source.Model().HostProbe, known.probe, whereTrained)
}
