package coordinator

import (
	"cmp"
	"context"
	"strings"

	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/logpb"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// The state takes a submission for a repetition if it has the bytes of the job with its key. The
// same job file gives other bytes if another machine opens it, or none does. The functions of this
// file give such a submission the bytes of the first one.

// mayReopen reports whether a submission may retry or replace the old job of its key, which may be
// nil. A job that a worker could not open is like one that the submitter's own machine has refused,
// and that one would not have used up the key.
func mayReopen(ctx context.Context, req *rpcpb.SubmitJobRequest, old *logpb.Job) bool {
	return req.Reopen && state.FailedUnopened(old) && old.Owner == identity.CallerOf(ctx).Name
}

// alignRepeat gives a submission the spec and the resume point of the old job of its key, if they
// differ only in who has opened the job: the submitter for one, and a worker for the other.
func alignRepeat(c *logpb.JobSubmitted, spec job.Spec, old *logpb.Job) {
	first, err := job.FromCanonical(old.Spec) // an archived job has none
	byWorker := old.Demand.Unpinned || old.Request != nil
	if err != nil || byWorker == c.Demand.Unpinned {
		return
	}
	switch {
	case old.Request != nil: // both are complete, and the state compares their resume points
		spec.What.Program.Numerics = first.What.Program.Numerics
		if isSameSpec(spec, first) {
			c.Spec = old.Spec
		}
	case byWorker && completes(spec, first) && isOfRun(c.ResumeUrl, old.ResumeUrl),
		!byWorker && completes(first, spec) && isOfRun(old.ResumeUrl, c.ResumeUrl):
		c.Spec, c.ResumeUrl, c.ResumeStep = old.Spec, old.ResumeUrl, old.ResumeStep
	}
}

// completes reports whether opening a job may have turned its unpinned spec into the pinned one.
func completes(pinned, unpinned job.Spec) bool {
	w, from := &unpinned.What, &pinned.What
	if isOfRun(from.Start.From, w.Start.From) {
		w.Start = job.Start{From: from.Start.From, State: cmp.Or(w.Start.State, from.Start.State)}
	}
	w.DataDigest = cmp.Or(w.DataDigest, from.DataDigest)
	p, q := &w.Program, &from.Program
	p.Examples, p.Numerics, p.DataSample, p.Shuffle = q.Examples, q.Numerics, q.DataSample, cmp.Or(p.Shuffle, q.Shuffle)
	p.Files, p.Packages = cmp.Or(p.Files, q.Files), cmp.Or(p.Packages, q.Packages)
	return isSameSpec(pinned, unpinned)
}

func isSameSpec(a, b job.Spec) bool {
	x, errA := job.Canonical(a)
	y, errB := job.Canonical(b)
	return errA == nil && errB == nil && string(x) == string(y)
}

// isOfRun reports whether a run, or a checkpoint, may stand for a checkpoint. Both may be empty.
func isOfRun(checkpoint, run string) bool {
	return checkpoint == run || checkpoint != "" && run != "" && isWithin(cleanPlace(checkpoint), cleanPlace(run))
}

// repeatFiles returns the hashes of modules with which a submission is compared with the old job of
// its key, which may be nil. A job of an earlier version has none.
func repeatFiles(spec job.Spec, old *logpb.Job) string {
	p := &spec.What.Program
	if first, err := job.FromCanonical(old.GetSpec()); err == nil && first.What.Program.Files == "" && !p.HasProject() {
		return ""
	}
	return p.Files
}

// repeatSample returns the data sample with which a submission is compared with the old job of its
// key, which may be nil. Samples of the same data differ in their length: a faster machine hashes
// more examples, and an earlier version none.
func repeatSample(spec job.Spec, old *logpb.Job) string {
	own := spec.What.Program.DataSample
	if old == nil || own == "" {
		return own
	}
	for sample := own; ; sample = sample[:max(0, strings.LastIndexByte(sample, ' '))] {
		spec.What.Program.DataSample = sample
		if text, err := job.Canonical(spec); err == nil && state.HasSpec(old, text) {
			return sample
		}
		if sample == "" {
			break
		}
	}
	if first, err := job.FromCanonical(old.Spec); err == nil && strings.HasPrefix(first.What.Program.DataSample, own) {
		return first.What.Program.DataSample
	}
	return own
}
