package coordinator

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/runname"
	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/internal/place"
	"github.com/ringleader-dev/ringleader/job/sweep"
	"github.com/ringleader-dev/ringleader/proto/logpb"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// A job may name a run as its source, and a run that it resumes may still train. The leader chooses
// one checkpoint when the job arrives, and the same for all jobs of a sweep and for a repetition.
// If the leader knows no job that writes to the run, the first worker that opens one of these jobs
// chooses for all.

// ChooseCheckpoint implements the service.
func (s *admissionService) ChooseCheckpoint(
	ctx context.Context, req *rpcpb.ChooseCheckpointRequest,
) (*rpcpb.ChooseCheckpointResponse, error) {
	l, err := s.jobs.confirmLeader(ctx)
	if err != nil {
		return nil, err
	}
	person := identity.CallerOf(ctx).Name
	chosen := findChoice(l.c.fsm.View(), person, req.Key, req.Run)
	if chosen == "" {
		var named *logpb.Job
		if req.JobId != "" {
			if named, err = s.jobs.findJob(ctx, req.JobId); err != nil {
				return nil, err
			}
		}
		chosen = l.holdNewest(person, req.Run, named)
		if chosen == "" && named != nil && sharesStoreWithOthers(l.c.fsm.View(), named) {
			return nil, status.Errorf(codes.FailedPrecondition, "job %s has no checkpoint on record, and those in its store are "+
				"other jobs'; want a job with a checkpoint, or the store itself, %s", named.Id, named.Demand.Store)
		}
	}
	return &rpcpb.ChooseCheckpointResponse{Checkpoint: chosen}, nil
}

// resumesInStore reports whether a job continues from a checkpoint of its own store.
func resumesInStore(j *logpb.Job) bool {
	return checkpoints.IsDir(j.ResumeUrl) && place.Of(j.ResumeUrl).Parent() == place.Of(j.Demand.Store)
}

// sharesStoreWithOthers reports whether the store of a job without a checkpoint is known to have
// other jobs' checkpoints, so that it cannot stand in for the job.
func sharesStoreWithOthers(v state.View, j *logpb.Job) bool {
	if state.IsArchived(j) && j.Outcome == nil {
		return false // an earlier version has dropped the record of its checkpoints
	}
	for other := range v.JobsAt(place.Of(j.Demand.Store), false) {
		if state.NewestCheckpoint(other) != nil && other.Id != j.Id {
			return true
		}
	}
	return readRunNumber(j) > checkpoints.FirstRun
}

// findChoice returns the checkpoint that stands for a run in a person's job with a key, or in
// another job of its sweep. It is empty if there is no such choice.
func findChoice(v state.View, person, key, run string) string {
	if run == "" || checkpoints.IsDir(run) {
		return ""
	}
	jobs := []*logpb.Job{v.JobOf(person, key)}
	if name := sweep.Of(key); name != "" {
		jobs = slices.AppendSeq(jobs, v.JobsWithKeyPrefix(name+":"))
	}
	for _, j := range jobs {
		if j != nil && j.Owner == person && sweep.Of(j.Key) == sweep.Of(key) && !state.FailedUnopened(j) {
			if chosen := findSource(j.Demand.Admission.GetSources(), run); chosen != "" {
				return chosen
			}
		}
	}
	return ""
}

// findSource returns the checkpoint that one of the sources has for a run, or an empty text.
func findSource(sources []*logpb.Source, run string) string {
	for _, s := range sources {
		if p := place.Of(run); s.Run == run || !p.IsZero() && place.Of(s.Run) == p {
			return s.Checkpoint
		}
	}
	return ""
}

// holdNewest returns the newest checkpoint in the record of the named job, or else of the job that
// writes to a run, and keeps it from retention. It is empty without such a checkpoint.
func (l *leadership) holdNewest(person, run string, named *logpb.Job) (url string) {
	j := cmp.Or(named, findWriter(l.c.fsm.View(), place.Of(run)))
	if j == nil {
		return ""
	}
	l.admissions.hold(person, l.c.cfg.Now(), func() string {
		j = cmp.Or(l.c.fsm.View().Job(j.Id), j)
		if c := cmp.Or(state.NewestCheckpoint(j), j.Outcome.GetNewest()); c != nil {
			url = state.CheckpointURL(j, c)
		} else if named != nil && resumesInStore(j) {
			url = j.ResumeUrl
		}
		return url
	})
	// A store with other runs may mean one of those, which only a reader of the store can tell.
	origin, err := checkpoints.DecodeOrigin(j.Start.GetOrigin())
	if named == nil && err == nil && (origin.Run > checkpoints.FirstRun || len(origin.Kept) > 0) {
		return ""
	}
	return url
}

// findWriter returns the job with this store that has not ended, or nil.
func findWriter(v state.View, store place.Place) *logpb.Job {
	for _, p := range []place.Place{store, store.Resolve()} {
		for j := range v.JobsAt(p, false) {
			if !state.Ended(j) {
				return j
			}
		}
	}
	return nil
}

// chooseSources returns the checkpoints that a new job begins with, as far as they are known, and
// keeps them from retention until the job is in the state.
func (n *submission) chooseSources() (sources []*logpb.Source, _ error) {
	for _, named := range []string{n.ResumeUrl, n.spec.What.Start.From} {
		if named == "" || n.Start.GetContinues() || !n.Unpinned && !checkpoints.IsDir(named) {
			continue
		}
		s := n.readSource(named)
		if s.Checkpoint == "" {
			s.Checkpoint = n.l.holdNewest(n.caller.Name, named, nil)
		} else if err := n.l.holdCheckpoint(n.caller.Name, s.Checkpoint); err != nil {
			return nil, err
		}
		if s.Checkpoint != "" {
			sources = append(sources, s)
		}
		if named == n.spec.What.Start.From && n.ResumeUrl == "" {
			if err := checkResult(n.view, s); err != nil {
				return nil, err
			}
		}
	}
	return sources, nil
}

// checkResult refuses to start from the name of a run if the checkpoint that was chosen for it is
// that of a job which has not succeeded. The worker that opens the new job sees only the
// checkpoint, which a user may always name.
func checkResult(v state.View, s *logpb.Source) (refusal error) {
	if s.Checkpoint == "" || runname.Parse(s.Run).Kind != runname.Newest {
		return nil
	}
	isChosen := func(c *logpb.Checkpoint) bool { return c.GetDirectory() == path.Base(s.Checkpoint) }
	for j := range v.JobsAt(place.Of(s.Checkpoint).Parent(), false) {
		if !isChosen(state.NewestCheckpoint(j)) && !slices.ContainsFunc(j.Checkpoints, isChosen) {
			continue
		}
		if j.State == logpb.JobState_JOB_STATE_SUCCEEDED {
			return nil
		}
		name := strings.ToLower(strings.TrimPrefix(j.State.String(), "JOB_STATE_"))
		refusal = fmt.Errorf("%w: what.start.from: %w", state.ErrState, runname.RefuseJob(j.Id, name))
	}
	return refusal
}

// readSource returns what the request and earlier jobs say about a run or a checkpoint that a job
// names. The request cannot choose a checkpoint outside of the run, whose place was checked.
func (n *submission) readSource(named string) *logpb.Source {
	find := func(matches func(*rpcpb.Source) bool) *rpcpb.Source {
		if i := slices.IndexFunc(n.Sources, matches); i >= 0 && checkText("", n.Sources[i].Run+n.Sources[i].Checkpoint, 2*maxURL) == nil {
			return n.Sources[i]
		}
		return nil
	}
	if checkpoints.IsDir(named) {
		given := find(func(s *rpcpb.Source) bool { return s.Checkpoint == named })
		return &logpb.Source{Run: cmp.Or(given.GetRun(), named), Checkpoint: named}
	}
	given := find(func(s *rpcpb.Source) bool {
		return checkpoints.IsDir(s.Checkpoint) && place.Of(s.Checkpoint).Parent() == place.Of(named)
	})
	return &logpb.Source{Run: named, Checkpoint: cmp.Or(findChoice(n.view, n.caller.Name, n.Key, named), given.GetCheckpoint())}
}

// holdCheckpoint keeps a checkpoint from retention. It returns an error if it is too late for that.
func (l *leadership) holdCheckpoint(person, url string) (err error) {
	j, dir := findWriter(l.c.fsm.View(), place.Of(url).Parent()), path.Base(url)
	if j == nil {
		return nil
	}
	spared := l.listAwaited()[dir]
	l.admissions.hold(person, l.c.cfg.Now(), func() string {
		retired := l.c.fsm.View().Job(j.Id).GetRetired()
		if spared || !slices.ContainsFunc(retired, func(r *logpb.Retired) bool { return r.Directory == dir }) {
			return url
		}
		err = fmt.Errorf("%w: the retention of job %s removes %s; want a newer checkpoint for --resume or --start-from, "+
			"or the job's id for its newest one", state.ErrState, j.Id, url)
		return ""
	})
	return err
}

// listAwaited returns the directories of the checkpoints with which jobs still have to begin. The
// name of a directory has the step and the state digest, so it holds under any name of its store.
func (l *leadership) listAwaited() map[string]bool {
	// Holds come first, since a hold ends when its job is in the state.
	awaited := l.admissions.listHeld(l.c.cfg.Now())
	for j := range l.c.fsm.View().Jobs() {
		if state.Ended(j) || state.NewestCheckpoint(j) != nil {
			continue
		}
		awaited[path.Base(j.ResumeUrl)] = true
		for _, s := range j.Demand.Admission.GetSources() {
			awaited[path.Base(s.Checkpoint)] = true
		}
	}
	return awaited
}
