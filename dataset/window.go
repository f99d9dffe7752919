package dataset

import (
	"fmt"
	"sort"
)

// countUntil returns the number of actions with time at most ms.
func countUntil(times []int64, ms int64) int {
	return sort.Search(len(times), func(i int) bool { return times[i] > ms })
}

// Slice returns the actions from..to-1 in the same memory. Appending to them copies them.
func (q Sequence) Slice(from, to int) Sequence {
	q.Item, q.TimeMS, q.Action = q.Item[from:to:to], q.TimeMS[from:to:to], q.Action[from:to:to]
	if q.Surface != nil {
		q.Surface = q.Surface[from:to:to]
	}
	if q.Duration != nil {
		q.Duration = q.Duration[from:to:to]
	}
	return q
}

// validEnds appends the indices of the actions at which a training window may end, newest first.
// Such an action is the last one of its time, and a positive follows within the horizon. times and
// actions end at the cut.
//
// It goes backwards over groups of equal times, and needs only the time of the next positive.
func validEnds(ends []int32, times []int64, actions []int32, positive []bool, horizon int64) []int32 {
	const never = int64(1) << 62
	next := never
	for end := len(times) - 1; end >= 0; {
		if next != never && next-times[end] <= horizon {
			ends = append(ends, int32(end))
		}
		i := end
		for ; i >= 0 && times[i] == times[end]; i-- {
			if positive[actions[i]] {
				next = times[end]
			}
		}
		end = i
	}
	return ends
}

// keepBeforePauses returns the valid ends that a pause follows, or all if there is none. Users are
// embedded between their visits, when the rest of a visit is no longer to be predicted.
func keepBeforePauses(ends []int32, times []int64, pauseMS int64) []int32 {
	kept := ends[:0]
	for _, end := range ends {
		if times[end+1]-times[end] >= pauseMS {
			kept = append(kept, end)
		}
	}
	if len(kept) == 0 {
		return ends
	}
	return kept
}

// keepFullWindows returns the ends, newest first, whose windows have all their actions. If no
// window has, it returns the newest end, whose window is the longest.
func keepFullWindows(ends []int32, window int) []int32 {
	full := sort.Search(len(ends), func(i int) bool { return int(ends[i])+1 < window })
	return ends[:min(len(ends), max(full, 1))]
}

// reset empties a batch and keeps its buffers.
func (b *Batch) reset() {
	b.User, b.Offset = b.User[:0], append(b.Offset[:0], 0)
	b.Item, b.TimeMS, b.Action, b.Surface, b.Duration = b.Item[:0], b.TimeMS[:0], b.Action[:0], b.Surface[:0], b.Duration[:0]
	b.PosOffset, b.PosItem, b.PosTimeMS = append(b.PosOffset[:0], 0), b.PosItem[:0], b.PosTimeMS[:0]
	b.OwnOffset, b.OwnItem = append(b.OwnOffset[:0], 0), b.OwnItem[:0]
	b.Negative = b.Negative[:0]
}

// addTokens appends the actions from..to-1 as the next user's window.
func (b *Batch) addTokens(s *Sequence, from, to int) {
	b.Item = append(b.Item, s.Item[from:to]...)
	b.TimeMS = append(b.TimeMS, s.TimeMS[from:to]...)
	b.Action = append(b.Action, s.Action[from:to]...)
	if s.Surface != nil {
		b.Surface = append(b.Surface, s.Surface[from:to]...)
	}
	if s.Duration != nil {
		b.Duration = append(b.Duration, s.Duration[from:to]...)
	}
	b.Offset = append(b.Offset, int32(len(b.Item)))
}

// addPositives appends the positives among the actions from..to-1 of the user.
func (b *Batch) addPositives(s *Sequence, from, to int, positive []bool) {
	for i := from; i < to; i++ {
		if positive[s.Action[i]] {
			b.PosItem = append(b.PosItem, s.Item[i])
			b.PosTimeMS = append(b.PosTimeMS, s.TimeMS[i])
		}
	}
	b.PosOffset = append(b.PosOffset, int32(len(b.PosItem)))
}

// Windows packs windows for evaluation: for each users[k] the last window actions with time at most
// endMS[k]. A user without such actions has no tokens. The batch has no positives and no negatives.
// Like Sampler.Batch, it reuses the buffers of b, and several goroutines may call it with different
// batches.
func (d *Dataset) Windows(b *Batch, window int, users []int32, endMS []int64) error {
	if window < 1 {
		return fmt.Errorf("pack windows: window %d: want at least 1", window)
	}
	if len(users) != len(endMS) {
		return fmt.Errorf("pack windows: %d users, %d ends", len(users), len(endMS))
	}
	b.reset()
	b.Step, b.Shard = 0, 0
	for k, u := range users {
		if u < 0 || int(u) >= d.meta.Users {
			return fmt.Errorf("pack windows: user %d: want 0 to %d", u, d.meta.Users-1)
		}
		s := d.Actions(int(u))
		b.addWindow(u, &s, window, countUntil(s.TimeMS, endMS[k]))
	}
	return nil
}

// PackHistories replaces the batch by the last window actions of each history, as Dataset.Windows
// does for users of a data set. The user of histories[k] has the number k.
func (b *Batch) PackHistories(histories []Sequence, window int) {
	b.reset()
	b.Step, b.Shard = 0, 0
	for k := range histories {
		b.addWindow(int32(k), &histories[k], window, len(histories[k].Item))
	}
}

// addWindow appends a user without positives, with up to window actions before the index end.
func (b *Batch) addWindow(user int32, s *Sequence, window, end int) {
	b.User = append(b.User, user)
	b.addTokens(s, max(0, end-window), end)
	b.PosOffset = append(b.PosOffset, 0)
	b.OwnOffset = append(b.OwnOffset, 0)
}
