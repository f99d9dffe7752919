package recommend

import (
	"context"
	"fmt"
	"io"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/progress"
	"github.com/ringleader-dev/ringleader/recommender/evaluation"
	"github.com/ringleader-dev/ringleader/recommender/scoring"
)

// Score is the flag --score. Empty means the terms if the run has stored some, and otherwise the
// learned score.
type Score string

// The scores that join counts to the towers.
const (
	LearnedScore Score = "learned"
	TermsScore   Score = "terms"
)

func (s Score) check() error {
	if s != "" && s != LearnedScore && s != TermsScore {
		return exitcode.With(exitcode.Usage, fmt.Errorf("--score %q: want %s or %s", s, LearnedScore, TermsScore))
	}
	return nil
}

const storedTermsWin = "the run has stored terms, so evaluate and serve rank with them; --score learned uses the learned score"

// isLearned tells whether a model ranks with the learned score. That needs a moment up to which all
// users are known, which neither a leave-one-out split nor its protocols have.
func (s Score) isLearned(stored *scoring.Terms, hasMoment bool, warn io.Writer) (bool, error) {
	switch {
	case s == LearnedScore && !hasMoment:
		return false, exitcode.With(exitcode.Usage, fmt.Errorf("--score %s: want a data set that is split by time, and the protocol window", s))
	case s == "" && hasMoment && stored != nil:
		printNotes(warn, storedTermsWin)
		return false, nil
	}
	return hasMoment && s != TermsScore, nil
}

func printNotes(warn io.Writer, notes ...string) {
	for _, note := range notes {
		fmt.Fprintln(warn, "ringleader: note:", note)
	}
}

// scoreSource fits the learned scores of models on one data set.
type scoreSource struct {
	cache   fitCache
	sample  *dataset.Dataset
	asOfMS  int64
	counted *scoring.Learned // without towers; nil before the first model
}

func newScoreSource(opener open.Opener, sample *dataset.Dataset, asOfMS int64) *scoreSource {
	return &scoreSource{cache: openFitCache(opener), sample: sample, asOfMS: asOfMS}
}

// fitScore returns the learned score of a model. o has the device, the threads and the towers of a
// program.
func (s *scoreSource) fitScore(ctx context.Context, f *fitted, o evaluation.Options) (*scoring.Learned, error) {
	m := s.sample.Meta() // which users a sample has depends on the files, and the digest does not
	key := fmt.Sprintln(scoring.FitVersion, m.Digest, m.Users, m.HeldoutUsers, s.sample.ListingKey(), s.sample.Imported())
	if s.counted == nil {
		n, err := fitOnce(s.cache, key, func() (*scoring.Network, error) { return scoring.FitNetwork(ctx, s.sample, o.Threads) })
		if err != nil {
			return nil, err
		}
		progress.Report(ctx, "counting the items' actions", 0, 0)
		counted, err := scoring.NewLearned(s.sample, n, s.asOfMS)
		if err != nil {
			return nil, err
		}
		s.counted = counted
	}
	o.Data, o.Job, o.Params = s.sample, f.Job.What, f.params
	weights, err := fitOnce(s.cache, key+fmt.Sprintln(f.Manifest.State, o.Device.Class()), func() (scoring.TowerWeights, error) {
		return evaluation.WeighTowers(ctx, o, s.counted.Network())
	})
	return s.counted.WithTowers(weights), err
}
