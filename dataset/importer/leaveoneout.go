package importer

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/ringleader-dev/ringleader/dataset"
)

// Split says which actions a data set keeps for evaluation.
type Split string

// SplitTime keeps the actions after a cut, and all actions of the held-out users.
//
// SplitLeaveOneOut keeps each user's last two positives, as most published tables of next-item
// models do. All users train, and the catalogue has all items of the log. A user's actions of one
// time keep the order of the sources, 1 ms apart.
const (
	SplitTime        Split = "time"
	SplitLeaveOneOut Split = "leave-one-out"
)

// checkSplit refuses options that contradict the split.
func (o *Options) checkSplit() error {
	switch o.Split {
	case "", SplitTime:
		return nil
	case SplitLeaveOneOut:
	default:
		return fmt.Errorf("split %q: want %s or %s", o.Split, SplitTime, SplitLeaveOneOut)
	}
	for _, c := range []struct {
		given          bool
		option, reason string
	}{
		{o.Cut != "" || o.EvalDays != 0, "cut or eval-days", "each user's last two positives are the targets"},
		{o.Holdout != 0, "holdout", "all users train"},
		{o.MinItemUsers > 1, "min-item-users above 1", "the catalogue has all items; the option where leaves out rows"},
		{o.Requests != "", "requests", "a ranker trains on the time after a cut"},
	} {
		if c.given {
			return fmt.Errorf("split %s: want no %s with it, because %s", o.Split, c.option, c.reason)
		}
	}
	return nil
}

// errLeaveOneOut is the reason why Add refuses a data set.
var errLeaveOneOut = errors.New("the data set has the split " + string(SplitLeaveOneOut) +
	", and later actions would change each user's targets: want a new import of all logs")

// separateTies makes times strictly ascending. It moves an action 1 ms after the one before it,
// where necessary, and returns how many it has moved.
func separateTies(times []int64) (moved int64) {
	for i := 1; i < len(times); i++ {
		if times[i] <= times[i-1] {
			times[i] = times[i-1] + 1
			moved++
		}
	}
	return moved
}

// planLeaveOneOut sets the cut to the last action that trains, and describes the split.
func (db *database) planLeaveOneOut(ctx context.Context, o *Options, m *dataset.Meta) error {
	var users, evaluated, moved int64
	m.CutMS = math.MinInt64
	err := db.eachUser(ctx, m, func(s dataset.Sequence) error {
		moved += separateTies(s.TimeMS)
		n := m.CountBeforeTargets(&s)
		m.CutMS = max(m.CutMS, s.TimeMS[n-1])
		if users++; n < len(s.Item) {
			evaluated++
		}
		return nil
	})
	if err != nil {
		return err
	}
	if evaluated == 0 {
		return fmt.Errorf("split %s: none of the %d users has two positives after the first action: want users with at least 3 actions",
			o.Split, users)
	}
	db.decide(o, "ties", "%d actions are not later than the user's action before; they keep the order of the sources, 1 ms apart", moved)
	db.decide(o, "evaluation", "leave-one-out: the last two positives of %d of %d users; %d users have fewer than two positives after their first action, and only train",
		evaluated, users, users-evaluated)
	return nil
}

// removeTargets stores all actions of a user for the evaluation, and returns those that train.
func removeTargets(w *dataset.Writer, m *dataset.Meta, s dataset.Sequence) (dataset.Sequence, error) {
	separateTies(s.TimeMS)
	return s.Slice(0, m.CountBeforeTargets(&s)), w.UserWithTargets(s)
}
