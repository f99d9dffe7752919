package coordinator

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/logpb"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// SubmitJob implements the service.
func (s *service) SubmitJob(ctx context.Context, req *rpcpb.SubmitJobRequest) (*rpcpb.SubmitJobResponse, error) {
	spec, err := readSpec(req.Spec, req.Unpinned)
	if err = errors.Join(err, checkText("key", req.Key, maxName), checkText("resume URL", req.ResumeUrl, maxURL),
		checkText("place of the store", req.StorePlace, maxURL)); err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	if err := checkProject(ctx, &spec.What.Program, s.c.cfg.Stores, req.Unpinned); err != nil {
		return nil, err
	}
	if req.Spec, err = assignQueue(ctx, &spec, req.Spec); err != nil {
		return nil, err
	}
	l, err := s.confirmLeader(ctx)
	if err != nil {
		return nil, err
	}
	old := s.c.fsm.View().JobByKey(req.Key)
	if req.Retry {
		if err := checkOwner(ctx, old); err != nil {
			return nil, err
		}
	}
	r, err := s.proposeJob(ctx, req, spec, old, "")
	switch first := s.c.fsm.View().JobByKey(req.Key); {
	case !errors.Is(err, state.ErrExists) || first == nil:
	case first.Id != old.GetId():
		// The same submission came twice at once, and the other one has another id in its store.
		r, err = s.proposeJob(ctx, req, spec, first, "")
	case mayReopen(ctx, req, first) && s.c.requireLogVersion(ctx, replacesVersion) == nil:
		old = nil
		r, err = s.proposeJob(ctx, req, spec, nil, first.Id)
	}
	if err != nil {
		return nil, grpcError(err)
	}
	l.requestSchedule()
	return &rpcpb.SubmitJobResponse{Job: l.describeJob(r.Job), Existed: old != nil || r.Duplicate}, nil
}

// assignQueue gives a job without how.queue the queue of the caller's token. text is the spec as it
// was submitted; if nothing changes, it stays as it is, byte for byte.
func assignQueue(ctx context.Context, spec *job.Spec, text []byte) ([]byte, error) {
	if t := identity.CallerOf(ctx).Token; t != nil && t.Queue != "" && spec.How.Queue == "" {
		spec.How.Queue = t.Queue
		return job.Canonical(*spec)
	}
	return text, checkQueue(ctx, spec.How.Queue)
}

// proposeJob submits a job to the log. old is the job that has the request's key already, or nil.
// replaces is the id of a job that gives up the key, or empty.
func (s *service) proposeJob(
	ctx context.Context, req *rpcpb.SubmitJobRequest, spec job.Spec, old *logpb.Job, replaces string,
) (state.Result, error) {
	id := "job-" + strings.ToLower(rand.Text()[:10])
	if old != nil {
		id = old.Id
	}
	named, err := s.nameStore(spec, req.Key, id, old)
	if err != nil {
		return state.Result{}, fmt.Errorf("%w: %w", state.ErrInvalid, err)
	}
	if req.Unpinned && old == nil {
		if err := s.c.checkPlaces(ctx, &named, req.ResumeUrl); err != nil {
			return state.Result{}, err
		}
	}
	text := req.Spec
	named.What.Program.Files = repeatFiles(named, old)
	if named.What.Program.DataSample = repeatSample(named, old); named != spec {
		if text, err = job.Canonical(named); err != nil {
			return state.Result{}, err
		}
	}
	demand := demandOf(&named)
	// Also with a digest, a worker has to check the data and find the checkpoint to resume from.
	demand.StorePlace, demand.Unpinned = req.StorePlace, demand.Unpinned || req.Unpinned
	demand.Fork = req.Fork && demand.Unpinned
	submitted := &logpb.JobSubmitted{
		JobId: id, Key: req.Key, Spec: text, Demand: demand, ResumeUrl: req.ResumeUrl, ResumeStep: req.ResumeStep,
		Owner: identity.CallerOf(ctx).Name, OwnStore: true, SoleStore: true, Retry: req.Retry || mayReopen(ctx, req, old),
		Earlier: earlierCheckpoints(req), Replaces: replaces,
	}
	if mayReopen(ctx, req, old) && old.Demand.Fork != demand.Fork { // it may have failed for that
		return state.Result{}, fmt.Errorf("submit under key %q: %w: job %s differs in --fork", req.Key, state.ErrExists, old.Id)
	}
	if old != nil {
		alignRepeat(submitted, named, old)
	}
	return s.c.proposeOne(&logpb.Command{Command: &logpb.Command_JobSubmitted{JobSubmitted: submitted}})
}

// nameStore returns the spec with the final how.store. A repeated submission without how.store gets
// the store of the old job, also if the coordinators have another place for stores since.
func (s *service) nameStore(spec job.Spec, key, id string, old *logpb.Job) (job.Spec, error) {
	if spec.How.Store == "" {
		switch base := s.c.cfg.Stores; {
		case old != nil:
			spec.How.Store = old.Demand.Store
			return spec, nil
		case base == "":
			return spec, errors.New("how.store is empty, and the coordinators have no place for stores (--stores); allowed: a path, file:///PATH, s3://BUCKET/PREFIX")
		default:
			spec.How.Store = strings.TrimRight(base, "/") + "/" + job.StoreID
		}
	}
	if err := spec.NameStore(key, id); err != nil {
		return spec, err
	}
	return spec, spec.Validate()
}

// readSpec reads the spec of a submission. Only an unpinned one may lack the digest of its data.
func readSpec(text []byte, unpinned bool) (job.Spec, error) {
	if len(text) > state.MaxSpec {
		return job.Spec{}, fmt.Errorf("spec of %d bytes, at most %d are allowed", len(text), state.MaxSpec)
	}
	s, err := job.FromCanonical(text)
	if err != nil {
		return job.Spec{}, err
	}
	if s.What.DataDigest == "" && !unpinned {
		return job.Spec{}, errors.New("what.data_digest is empty: a submitted job needs the digest of its data")
	}
	if s.What.HasProgram() && s.What.Program.Source == "" {
		return job.Spec{}, errors.New("what.program.source is empty; want the text of the program, because workers do not have its file")
	}
	return s, nil
}

// demandOf returns the part of a job's spec that the scheduler and the state need.
func demandOf(s *job.Spec) *logpb.Demand {
	w := s.How.Workers
	return &logpb.Demand{
		Name: s.Name, JobDigest: s.What.Digest().String(), Store: s.How.Store, Device: s.How.Device,
		Mixed:  s.What.Mixed == "allow",
		Shards: int32(s.What.Shards), MinWorkers: int32(w.Min), MaxWorkers: int32(w.Max),
		Priority: int32(s.How.Priority), MaxRestarts: int32(s.How.MaxRestarts),
		Steps: s.What.Steps, StopAt: s.How.StopAt, HolderMs: time.Duration(s.How.Deadlines.Holder).Milliseconds(),
		KeepCheckpoints: int32(s.How.Checkpoint.Keep), KeepEvery: s.How.Checkpoint.KeepEvery,
		KeepBest: int32(s.How.Checkpoint.KeepBest),
		Unpinned: s.What.DataDigest == "", Pausable: s.How.Preempt == job.PreemptPause,
		Queue: s.How.Queue, TimeLimitMs: time.Duration(s.How.TimeLimit).Milliseconds(),
		Where: s.How.Where.Map(), Program: s.What.HasProgram(), Builds: s.What.Program.Environment != "",
	}
}
