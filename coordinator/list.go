package coordinator

import (
	"context"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/job/sweep"
	"github.com/ringleader-dev/ringleader/proto/logpb"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// ListJobs implements the service.
func (s *service) ListJobs(ctx context.Context, req *rpcpb.ListJobsRequest) (*rpcpb.ListJobsResponse, error) {
	l, err := s.confirmLeader(ctx)
	if err != nil {
		return nil, err
	}
	v := s.c.fsm.View()
	out := &rpcpb.ListJobsResponse{Filtered: req.Filter != nil}
	if req.Owner, err = findSweepOwner(v, identity.CallerOf(ctx).Name, req.Filter.GetSweep(), req.Owner); err != nil {
		return nil, err
	}
	matches := newMatcher(req)
	if req.Limit <= 0 {
		for j := range v.Jobs() {
			if matches(j) && hasState(j, req.States) {
				out.Jobs = append(out.Jobs, l.summarizeJob(j))
			}
		}
		return out, nil
	}
	before := ^uint64(0)
	if req.After != "" {
		j := v.FindJob(req.After)
		if j == nil {
			return nil, status.Errorf(codes.InvalidArgument, "list after job %q: %v", req.After, state.ErrNotFound)
		}
		before = j.SubmittedIndex
	}
	counts := map[rpcpb.JobState]int32{}
	for j := range v.NewestJobs() {
		if !matches(j) {
			continue
		}
		counts[shownState(j)]++
		if j.SubmittedIndex >= before || !hasState(j, req.States) {
			continue
		}
		if n := len(out.Jobs); n < int(req.Limit) {
			info := l.summarizeJob(j)
			info.Losses = l.listLosses(j)
			out.Jobs = append(out.Jobs, info)
		} else if out.Next == "" {
			out.Next = out.Jobs[n-1].Id
		}
	}
	for shown, n := range counts {
		out.Counts = append(out.Counts, &rpcpb.JobCount{State: shown, Jobs: n})
	}
	slices.SortFunc(out.Counts, func(a, b *rpcpb.JobCount) int { return int(a.State - b.State) })
	return out, nil
}

// hasState reports whether a job is in one of the states. No states stand for all.
func hasState(j *logpb.Job, states []rpcpb.JobState) bool {
	return len(states) == 0 || slices.Contains(states, shownState(j))
}

// newMatcher returns a function that reports whether a job is listed, and has the owner and the
// filter of a request.
func newMatcher(req *rpcpb.ListJobsRequest) func(*logpb.Job) bool {
	f := req.Filter
	words := slices.Compact(slices.Sorted(strings.FieldsSeq(strings.ToLower(f.GetSearch()))))
	is := func(want, have string) bool { return want == "" || want == have }
	return func(j *logpb.Job) bool {
		return state.IsArchived(j) == f.GetArchived() && is(req.Owner, j.Owner) && is(f.GetName(), j.Demand.Name) &&
			is(f.GetQueue(), j.Demand.Queue) && is(f.GetSweep(), sweep.Of(j.Key)) && hasWords(j, words)
	}
}

// hasWords reports whether a search finds a job. A short word would be part of many random texts,
// so only the beginning of the id counts, and no random key.
func hasWords(j *logpb.Job, words []string) bool {
	if len(words) == 0 {
		return true
	}
	text := strings.ToLower(strings.Join([]string{j.Demand.Name, sweep.ChosenKey(j.Key), j.Owner, j.Demand.Queue}, " "))
	return !slices.ContainsFunc(words, func(w string) bool {
		return !strings.Contains(text, w) && !strings.HasPrefix(j.Id, w) && !hasDigest(j, w)
	})
}

// minDigest is the number of digits from which a word may be the start of a digest.
const minDigest = 8

// hasDigest reports whether a word begins the job digest, or the state digest of a checkpoint.
func hasDigest(j *logpb.Job, word string) bool {
	isOfState := func(c *logpb.Checkpoint) bool { return strings.HasPrefix(c.StateDigest, word) }
	return len(word) >= minDigest && (strings.HasPrefix(j.Demand.JobDigest, word) || slices.ContainsFunc(state.ListRanked(j), isOfState))
}

// GetJob implements the service.
func (s *service) GetJob(ctx context.Context, req *rpcpb.GetJobRequest) (*rpcpb.GetJobResponse, error) {
	l, err := s.confirmLeader(ctx)
	if err != nil {
		return nil, err
	}
	j, err := s.findJob(ctx, req.Id)
	if err != nil {
		return nil, err
	}
	j = s.c.recallJob(ctx, j)
	out := &rpcpb.GetJobResponse{Job: l.describeJob(j)}
	if req.Curve {
		out.Curve = l.readCurve(j, l.public.Load().progress[j.Id])
	}
	return out, nil
}
