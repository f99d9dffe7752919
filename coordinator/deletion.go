package coordinator

import (
	"cmp"
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/job/sweep"
	"github.com/ringleader-dev/ringleader/proto/logpb"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

const (
	maxDeleted = 5000 // jobs of a request
	maxLeft    = 10   // files of a store that a plan names
)

// PlanDeletion implements the service.
func (s *upkeepService) PlanDeletion(ctx context.Context, req *rpcpb.PlanDeletionRequest) (*rpcpb.PlanDeletionResponse, error) {
	l, err := s.confirmUpkeep(ctx)
	if err != nil {
		return nil, err
	}
	names := req.Jobs
	if (len(names) == 0) == (req.Sweep == "") {
		return nil, status.Error(codes.InvalidArgument, "want jobs or a sweep, and not both")
	} else if req.Sweep != "" {
		if names, err = s.listSweep(ctx, req.Sweep, req.Owner); err != nil {
			return nil, err
		}
	} else if req.Owner != "" {
		if names, err = findJobsOf(l.c.fsm.View(), req.Owner, names); err != nil {
			return nil, err
		}
	}
	jobs, err := s.findDeletable(ctx, names, false)
	if err != nil {
		return nil, err
	}
	for _, j := range jobs {
		if err := checkNamesakeJob(ctx, j); err != nil && !slices.Contains(req.Jobs, j.Id) {
			return nil, err
		}
	}
	others := listOthers(l.c.fsm.View(), jobs)
	stores := l.c.planStores(ctx, jobs, others)
	for _, r := range stores {
		if r.err != nil {
			return nil, status.Error(codes.FailedPrecondition, r.err.Error())
		}
	}
	projects, err := l.planProjects(ctx, stores, others)
	if err != nil {
		return nil, status.Error(codes.FailedPrecondition, err.Error())
	}
	for _, j := range jobs {
		l.undeleted.Delete(j.Id) // the caller may have mended the cause
	}
	return l.c.describePlan(ctx, stores, projects), nil
}

// listSweep returns the ids of a sweep's jobs, also of the archived ones.
func (s *upkeepService) listSweep(ctx context.Context, key, owner string) (ids []string, _ error) {
	v := s.jobs.c.fsm.View()
	owner, err := findSweepOwner(v, identity.CallerOf(ctx).Name, key, owner)
	if err != nil {
		return nil, err
	}
	for j := range v.Jobs() {
		if j.Owner == owner && sweep.Of(j.Key) == key {
			ids = append(ids, j.Id)
		}
	}
	if len(ids) == 0 {
		return nil, status.Errorf(codes.NotFound, "sweep %.300q: %v", key, state.ErrNotFound)
	}
	return ids, nil
}

// findJobsOf returns the ids of a person's jobs with these ids or keys.
func findJobsOf(v state.View, owner string, names []string) (ids []string, _ error) {
	for _, name := range names {
		j := cmp.Or(v.Job(name), v.JobOf(owner, name))
		if j == nil || j.Owner != owner {
			return nil, status.Errorf(codes.NotFound, "job %.300q of %.100q: %v", name, owner, state.ErrNotFound)
		}
		ids = append(ids, j.Id)
	}
	return ids, nil
}

// findDeletable returns the named jobs, each once, if the caller may delete them all. With byID
// the names are ids, and those that no job has are left out.
func (s *upkeepService) findDeletable(ctx context.Context, names []string, byID bool) (jobs []*logpb.Job, _ error) {
	if len(names) > maxDeleted {
		return nil, status.Errorf(codes.InvalidArgument, "%d jobs; want at most %d at a time", len(names), maxDeleted)
	}
	seen := map[string]bool{}
	for _, name := range names {
		j, err := s.jobs.findOwnJob(ctx, name)
		if byID && (status.Code(err) == codes.NotFound || j != nil && j.Id != name) {
			continue
		} else if err != nil {
			return nil, err
		}
		if err := state.CheckDeletable(j); err != nil {
			return nil, grpcError(err)
		}
		if !seen[j.Id] {
			seen[j.Id], jobs = true, append(jobs, j)
		}
	}
	return jobs, nil
}

// listOthers returns the jobs that stay when some more are deleted.
func listOthers(v state.View, deleted []*logpb.Job) []*logpb.Job {
	gone := map[string]bool{}
	for _, j := range deleted {
		gone[j.Id] = true
	}
	return slices.DeleteFunc(slices.Collect(v.Jobs()), func(j *logpb.Job) bool { return gone[j.Id] || j.Deleting })
}

func (c *Coordinator) describePlan(ctx context.Context, stores []*storeRemoval, projects map[string]*projectRemoval) *rpcpb.PlanDeletionResponse {
	out, counted := &rpcpb.PlanDeletionResponse{}, map[*projectRemoval]bool{}
	var sizes errgroup.Group
	sizes.SetLimit(filesAtOnce)
	for _, s := range stores {
		for i, j := range s.jobs {
			d := &rpcpb.Deletion{Id: j.Id, Key: j.Key, Owner: j.Owner, Queue: j.Demand.Queue, Store: &rpcpb.Removal{Url: j.Demand.Store, Kept: s.kept}}
			out.Jobs = append(out.Jobs, d)
			if i == 0 {
				d.Store.Left, d.Store.LeftCount = s.left[:min(len(s.left), maxLeft)], int64(len(s.left))
				for _, f := range s.files {
					d.Store.Bytes += f.Size
				}
			}
			p := projects[j.Id]
			if p == nil {
				continue
			}
			if d.Archive = (&rpcpb.Removal{Url: p.place.String(), Kept: p.kept}); p.kept == "" && !counted[p] {
				counted[p] = true
				sizes.Go(func() error {
					return c.useStore(ctx, p.place.Parent(), func(store checkpoints.Store) error {
						info, err := store.Stat(ctx, p.place.Base())
						d.Archive.Bytes = info.Size
						return err
					})
				})
			}
		}
	}
	_ = sizes.Wait() // an archive that is missing has no size
	return out
}

// deletionWait is how long DeleteJobs waits for the end. A client gives the leader 3 s.
const deletionWait = time.Second

// DeleteJobs implements the service.
func (s *upkeepService) DeleteJobs(ctx context.Context, req *rpcpb.DeleteJobsRequest) (*rpcpb.DeleteJobsResponse, error) {
	l, err := s.confirmUpkeep(ctx)
	if err != nil {
		return nil, err
	}
	// A key may belong to a new job when the call is repeated.
	if i := slices.IndexFunc(req.Ids, func(id string) bool { return !jobID.MatchString(id) }); i >= 0 {
		return nil, status.Errorf(codes.InvalidArgument, "job %.300q: want an id", req.Ids[i])
	}
	jobs, err := s.findDeletable(ctx, req.Ids, true)
	if err != nil {
		return nil, err
	}
	if err := l.beginDeletion(jobs, false); err != nil {
		return nil, grpcError(err)
	}
	ctx, cancel := context.WithTimeout(ctx, deletionWait)
	defer cancel()
	for {
		changed, v, out := l.c.changed.nextChange(), l.c.fsm.View(), &rpcpb.DeleteJobsResponse{}
		for _, j := range jobs {
			if v.Job(j.Id) != nil {
				out.Pending = append(out.Pending, j.Id)
				if why, failed := l.undeleted.Load(j.Id); failed {
					out.Problem = why.(string)
				}
			}
		}
		if len(out.Pending) == 0 || ctx.Err() != nil {
			return out, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}
