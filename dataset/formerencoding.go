package dataset

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
)

// Before 0.14, the first impressions of a data set fixed one encoding for all its rankers, whose
// checkpoints have only a hash of it. This file puts such a ranker's encoding together again.

// FormerEncoding returns the encoding of those rankers, or nil if the data set never had one.
func (r *Ranking) FormerEncoding() *Encoding {
	if r.Archive != nil {
		return r.Archive.Former
	}
	return r.ownEncoding()
}

func (r *Ranking) findFormerEncoding(trained *RankerInputs) (*Encoding, error) {
	const advice = "want a data set that `ringleader data add` has made from the ranker's own, or a ranker that was trained on this one"
	former := r.FormerEncoding()
	switch {
	case former == nil || r.Archive != nil && former.Scales == nil:
		return nil, errors.New("a release before 0.14 has trained the ranker, and this data set lacks its encoding; " + advice)
	case trained == nil:
	case !slices.Equal(trained.Counters, former.Counters):
		return nil, fmt.Errorf("it has the counters %s, the ranker was trained on %s", listNames(former.Counters), listNames(trained.Counters))
	case !slices.Equal(trained.Features, former.Features.ListNames()):
		return nil, fmt.Errorf("it has the features [%s], the ranker was trained on [%s]",
			listNames(former.Features.ListNames()), listNames(trained.Features))
	case trained.FeaturesHash != former.Features.fingerprint():
		return nil, errors.New("its features have other quantiles or categories than those on which the ranker was trained; " + advice)
	}
	e := *former
	if r.Tables != nil {
		e.Version = tablesVersion
	}
	switch {
	case trained != nil && trained.Coverage != nil:
		e.Coverage = trained.Coverage
	// the ranker has trained on version 2
	case r.Tables == nil || (trained != nil || r.Archive != nil) && e.Features == nil:
		e.Coverage = coverConstants(&e)
	}
	return &e, nil
}

// coverConstants returns the coverage of a ranker that has trained on version 2, or nil if it needs
// none. That version divided a counter that was constant in training by almost nothing. The
// coverage sets these counters to 0, and leaves all others alone.
func coverConstants(e *Encoding) *Coverage {
	const leastDeviation = 1e-4 // that an import gave to a constant counter
	isNarrow := func(s Scale) bool { return s.Deviation < 1.001*leastDeviation }
	if !slices.ContainsFunc(e.Scales, isNarrow) {
		return nil
	}
	c := &Coverage{Counters: make([][2]float32, len(e.Scales)), IsLinear: true}
	for i, s := range e.Scales {
		varies := !isNarrow(s)
		// The rate of a rare label is narrow too, but moves with its owner's impressions.
		if owner, _, isRate := strings.Cut(e.Counters[i], "_rate_"); isRate && s.Mean != 0 {
			shown := slices.Index(e.Counters, owner+"_impressions")
			varies = varies || shown >= 0 && !isNarrow(e.Scales[shown])
		}
		if varies {
			c.Counters[i] = [2]float32{-math.MaxFloat32, math.MaxFloat32}
		}
	}
	return c
}
