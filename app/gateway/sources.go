package gateway

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ringleader-dev/ringleader/checkpoints/runstore/runname"
	"github.com/ringleader-dev/ringleader/internal/place"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// sharedPlaces lists the places that a submission can name, for errors.
const sharedPlaces = "a place that the workers reach: " + place.Forms

// unknownSource is a folder that no store has. It stands in for a job of an earlier cluster, so the
// worker either continues the store's run or fails the job.
const unknownSource = "source-unknown-to-this-cluster"

// searchLimit bounds the search of a store for an earlier attempt.
const searchLimit = 10 * time.Second

// mayContinue reports whether a submission has an earlier attempt, and so does not need its
// sources. It looks into the store only after the leader has let the caller write there.
func (g *Gateway) mayContinue(ctx context.Context, s *session, spec job.Spec, r *rpcpb.SubmitJobRequest) bool {
	if g.HasRunFrom == nil || r.Start.FromScratch || spec.How.Store == "" {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, searchLimit)
	defer cancel()
	_, err := s.Check(ctx, r)
	return err == nil && g.HasRunFrom(ctx, spec, job.StartNames{ResumeName: r.Start.ResumeName, StartName: r.Start.StartName})
}

// findResume returns the URL of the run or checkpoint from which a submission continues.
func (b *submission) findResume(ctx context.Context, s *session) (string, error) {
	if b.Fork {
		if b.Resume == "" {
			return "", refuseValue("resume", "", "the job, run or checkpoint to fork")
		}
	}
	return b.findSource(ctx, s, "resume", b.Resume)
}

// findSource returns the URL of the run or checkpoint that a field names. The id or key of a job
// stands for the newest checkpoint in its record, unless the directory of a checkpoint follows.
func (b *submission) findSource(ctx context.Context, s *session, field, name string) (string, error) {
	if name == "" || place.IsAbsolute(name) {
		return name, nil
	}
	parsed := runname.Parse(name)
	j, err := s.Get(ctx, parsed.Run)
	if status.Code(err) == codes.NotFound {
		b.missing = cmp.Or(b.missing, refuseValue(field, name, "the id or key of a job, or "+sharedPlaces))
		return strings.TrimRight(b.spec.How.Store, "/") + "/" + unknownSource, nil
	} else if err != nil {
		return "", fmt.Errorf("%s: %w", field, err)
	}
	store, err := s.OpenStore(ctx, j.Id)
	if err != nil {
		return "", fmt.Errorf("%s: %w", field, err)
	}
	defer store.Close()
	if parsed.Kind == runname.Newest {
		source := &rpcpb.Source{Run: store.URL()}
		source.Checkpoint, err = s.ChooseCheckpoint(ctx, b.key, source.Run, j.Id)
		b.sources = append(b.sources, source)
		return store.URL(), err
	}
	dir, err := parsed.LookUp(j)
	if err != nil && parsed.Kind == runname.ByScore {
		return "", refuseValue(field, name, "a job with a best checkpoint: "+err.Error())
	} else if err != nil && parsed.Kind == runname.ByRecency {
		return "", refuseValue(field, name, "a job with a checkpoint")
	} else if err != nil {
		return "", refuseValue(field, name, "a step of which the job has a checkpoint")
	}
	return store.URL() + "/" + dir, nil
}
