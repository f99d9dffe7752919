// Package retention decides which checkpoints of one run stay, and which one is best. Its functions
// are pure. Coordinators apply them to a job's record, and commands and workers to a store.
//
// The state machine calls them, so a change of their results needs a new version of the log.
package retention

import (
	"slices"
)

// Policy has the settings of how.checkpoint.
type Policy struct {
	Recent int   // the number of newest checkpoints that stay; 0: all
	Every  int64 // checkpoints at multiples of this step stay; 0: none
	Best   int   // the number of best checkpoints that stay
	// BothEnds keeps as many of the worst, for a job that does not say which direction is better.
	BothEnds bool
	// LaterWinsTies is the order of jobs that were admitted before version 0.7.
	LaterWinsTies bool
}

// Checkpoint is what the rules need to know about a checkpoint.
type Checkpoint struct {
	Step      int64
	Score     *float64 // higher is better; nil: unknown
	MayBeBest bool     // if it has no score, then that was lost
	IsDamaged bool
}

// Rank returns the indexes of the intact checkpoints that have a score, the best first.
func (p Policy) Rank(run []Checkpoint) (ranked []int) {
	for i, c := range run {
		if c.Score != nil && !c.IsDamaged {
			ranked = append(ranked, i)
		}
	}
	describe := func(c Checkpoint) Scored {
		if p.LaterWinsTies {
			return Scored{Step: -c.Step, Score: *c.Score}
		}
		return Scored{Step: c.Step, Score: *c.Score}
	}
	slices.SortStableFunc(ranked, func(a, b int) int { return CompareScores(describe(run[a]), describe(run[b])) })
	return ranked
}

// Keep returns which steps of a run stay. run is sorted by increasing step. Damaged checkpoints do
// not count as recent ones, so the newest intact checkpoint always stays.
func (p Policy) Keep(run []Checkpoint) map[int64]bool {
	keep := map[int64]bool{}
	newer := 0
	for _, c := range slices.Backward(run) {
		keep[c.Step] = p.Recent <= 0 || newer < p.Recent
		if c.IsDamaged {
			continue
		}
		newer++
		if p.Every > 0 && c.Step%p.Every == 0 {
			keep[c.Step] = true
		}
		if p.Best > 0 && c.Score == nil && c.MayBeBest {
			keep[c.Step] = true
		}
	}
	for _, step := range p.ListBest(run) {
		keep[step] = true
	}
	return keep
}

// ListBest returns the steps that stay because of their scores.
func (p Policy) ListBest(run []Checkpoint) (steps []int64) {
	ranked := p.Rank(run)
	for place, i := range ranked {
		if place < p.Best || p.BothEnds && place >= len(ranked)-p.Best {
			steps = append(steps, run[i].Step)
		}
	}
	return steps
}

// FindOldestKeptRun returns the number of the oldest run that stays if a store keeps its newest
// keep completed runs, or 0 if none has completed. Runs that began together share a number, and
// stay together. keep is at least 1.
func FindOldestKeptRun(completed []int, keep int) int {
	if len(completed) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(completed))
	return sorted[max(0, len(sorted)-keep)]
}
