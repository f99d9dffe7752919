package coordinator

import (
	"context"
	"slices"
	"time"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/claim"
	"github.com/ringleader-dev/ringleader/coordinator/schedule"
	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/internal/object"
	"github.com/ringleader-dev/ringleader/internal/place"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/logpb"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// Package claim has the rules for places. Coordinators apply them to the claims below Config.Stores
// and to the stores of their own jobs. That gives a submitter an answer at once, decides races in a
// bucket without conditional writes, and covers stores of earlier versions.

// claimsLimit bounds the wait for the claims of one submission. A client gives the leader 3 s.
const claimsLimit = time.Second

// describePerson returns the rights of a caller.
func describePerson(v state.View, caller identity.Caller) claim.Person {
	p := claim.Person{Name: caller.Name, Limited: caller.Role != identity.Admin}
	if caller.Token != nil {
		p.Team = findTeam(v, caller.Token.Queue)
	}
	return p
}

// findTeam returns the name of a queue if it shares its jobs.
func findTeam(v state.View, queue string) string {
	if v.Queue(queue).GetShare() {
		return queue
	}
	return ""
}

func (c *Coordinator) newGuard(v state.View, caller identity.Caller) claim.Guard {
	stores := place.Of(c.cfg.Stores)
	open := func(ctx context.Context, url string) (object.Store, error) {
		if !c.managesStore(place.Of(url)) {
			return nil, checkpoints.ErrDenied
		}
		return c.cfg.OpenStore(ctx, url)
	}
	known := knownStores{v, stores, stores.Resolve()}
	return claim.Guard{
		Person: describePerson(v, caller), Stores: stores, Private: []string{c.cfg.Dir, c.cfg.Keys.Path()},
		Open: open, IsCheckpoint: checkpoints.IsDir, Recall: known.recallClaims,
	}
}

// admitPlaces checks the places of a new job, chooses its sources, and completes its entry.
func (n *submission) admitPlaces(ctx context.Context, c *logpb.JobSubmitted, spec *job.Spec) error {
	guard := n.l.c.newGuard(n.view, n.caller)
	if n.Local && !guard.Limited {
		return nil
	}
	named := claim.Places{Resume: c.ResumeUrl, Start: spec.What.Start.From, Data: spec.What.Data}
	if n.spec.How.Store != "" { // else the store is new
		named.Store, named.Alias = spec.How.Store, n.StorePlace
	} else {
		c.Demand.StorePlace = place.Of(spec.How.Store).Resolve().String()
	}
	ctx, cancel := context.WithTimeout(ctx, claimsLimit)
	defer cancel()
	verdict, err := guard.Check(ctx, named)
	if err != nil {
		return err
	}
	a := &logpb.Admission{Guest: verdict.Guest, Round: schedule.ChooseRound(n.view, c.Owner, c.Demand)}
	grantRights(a, n.caller)
	for _, h := range verdict.Ancestors {
		a.Ancestors = append(a.Ancestors, &logpb.Holder{Owner: h.Owner, Queue: h.Queue})
	}
	if c.Demand.Admission = a; a.Guest {
		c.Earlier = nil // they are the owner's
	}
	a.PrivateStore, n.warning = n.l.c.planSharing(ctx, n.view, &logpb.Job{Id: c.JobId, Owner: c.Owner, Demand: c.Demand})
	a.Sources, err = n.chooseSources()
	return err
}

// newClearance tells a worker what to check before it touches the places of a job. A gang that
// trains has passed these checks, and does not lose its state to a claim that is damaged later.
func (l *leadership) newClearance(j *logpb.Job) *rpcpb.Clearance {
	a, g, p := j.Demand.Admission, state.Current(j), l.trackJob(j.Id).progress
	if a == nil || state.Live(j) && (len(g.Holders) > 0 || p.GetGeneration() == g.Number) {
		return nil
	}
	c := &rpcpb.Clearance{
		Holder: &rpcpb.Holder{Owner: j.Owner, Queue: findClaimQueue(l.c.fsm.View(), j)}, Limited: a.Limited, Guest: a.Guest,
		Team: findTeam(l.c.fsm.View(), a.TokenQueue), Stores: l.c.cfg.Stores,
		ResumeUrl: j.ResumeUrl, Stored: state.NewestCheckpoint(j) != nil,
	}
	for _, h := range a.Ancestors {
		c.Ancestors = append(c.Ancestors, &rpcpb.Holder{Owner: h.Owner, Queue: h.Queue})
	}
	return c
}

// knownStores derives the claims of stores without one from the jobs in the state.
type knownStores struct {
	view          state.View
	named, actual place.Place // Config.Stores: as it is given, and without links
}

// recallClaims implements claim.Guard.Recall.
func (k knownStores) recallClaims(p place.Place, below bool) (claims []claim.Found) {
	jobs := k.listHolders(p, false)
	if at := jobs; below {
		jobs = slices.DeleteFunc(k.listHolders(p, true), func(j *logpb.Job) bool { return slices.Contains(at, j) })
	}
	for _, j := range jobs {
		f := claim.Found{Place: p, Claim: claim.Claim{Holder: holderOf(j), Job: j.Id, Ancestors: k.listAncestors(j)}}
		if below {
			f.Place = place.Of(j.Demand.Store)
		}
		claims = append(claims, f)
	}
	return claims
}

func holderOf(j *logpb.Job) claim.Holder { return claim.Holder{Owner: j.Owner, Queue: j.Demand.Queue} }

// listHolders returns the jobs that make the store at a place their owner's, and with below those
// of the stores below it.
func (k knownStores) listHolders(p place.Place, below bool) (jobs []*logpb.Job) {
	for _, at := range slices.Compact([]place.Place{p.Move(k.actual, k.named), p.Move(k.named, k.actual)}) {
		jobs = slices.AppendSeq(jobs, k.view.JobsAt(at, below))
	}
	return slices.DeleteFunc(jobs, func(j *logpb.Job) bool {
		a, store := j.Demand.Admission, place.Of(j.Demand.Store)
		// A store that is named after the id of its job was new, and is not that of later jobs
		// there.
		first := k.view.Job(store.Base())
		late := first != nil && first.Owner != j.Owner && place.Of(first.Demand.Store) == store
		// A worker may have refused the store to a job that has failed without a checkpoint.
		refused := a != nil && j.State == logpb.JobState_JOB_STATE_FAILED && len(state.ListCheckpoints(j)) == 0
		return late || refused || a.GetGuest()
	})
}

// listAncestors returns the other people whose checkpoints a job descends from. Earlier versions
// have not recorded them.
func (k knownStores) listAncestors(heir *logpb.Job) (ancestors []claim.Holder) {
	seen := map[*logpb.Job]bool{heir: true}
	for jobs := []*logpb.Job{heir}; len(jobs) > 0; jobs = jobs[1:] {
		j := jobs[0]
		ancestors = claim.AddAncestors(heir.Owner, ancestors, holderOf(j))
		if a := j.Demand.Admission; a != nil {
			for _, h := range a.Ancestors {
				ancestors = claim.AddAncestors(heir.Owner, ancestors, claim.Holder{Owner: h.Owner, Queue: h.Queue})
			}
			continue
		}
		spec, _ := job.FromCanonical(j.Spec) // an archived job has none
		for _, url := range []string{j.ResumeUrl, spec.What.Start.From} {
			run := place.Of(url).Resolve()
			if checkpoints.IsDir(run.Base()) {
				run = run.Parent()
			}
			if !run.Within(k.actual) && !k.actual.Within(run) {
				continue
			}
			for _, source := range k.listHolders(run, true) {
				if !seen[source] {
					seen[source], jobs = true, append(jobs, source)
				}
			}
		}
	}
	return ancestors
}
