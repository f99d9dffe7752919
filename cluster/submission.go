package cluster

import (
	"context"
	"strings"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// IsNamed reports whether a store is known before its job has an id. Other stores are new and
// empty.
func IsNamed(storeURL string) bool {
	return storeURL != "" && !strings.Contains(storeURL, job.StoreID)
}

// NewSubmission returns the request that submits a job, which continues from the resumed
// checkpoint. The request lists the checkpoints of earlier submissions in the job's store, so that
// the job's retention also counts them.
func NewSubmission(
	ctx context.Context, stores open.Stores, spec job.Spec, resumed open.Resume,
) (*rpcpb.SubmitJobRequest, error) {
	canonical, err := job.Canonical(spec)
	if err != nil {
		return nil, err
	}
	r := &rpcpb.SubmitJobRequest{Spec: canonical, ResumeUrl: resumed.URL, ResumeStep: int64(resumed.Step)}
	if !IsNamed(spec.How.Store) {
		return r, nil
	}
	r.StorePlace = open.FindPlace(spec.How.Store)
	for _, c := range stores.FindEarlier(ctx, spec, resumed) {
		r.Earlier = append(r.Earlier, &rpcpb.CheckpointInfo{Step: int64(c.Step), Directory: c.Dir})
	}
	return r, nil
}

// DescribeStart tells the coordinators what this machine has found in the job's store.
func DescribeStart(start open.Start) (r *rpcpb.StartRequest, err error) {
	r = &rpcpb.StartRequest{Continues: start.Continues}
	if start.Origin != nil {
		r.Origin, err = start.Origin.Encode()
	}
	return r, err
}
