package training

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/job"
)

// settingsRun is a range of elements with one learning rate and one weight decay.
type settingsRun struct {
	lo, hi    int
	lr, decay float64 // lr is the highest of the schedule
}

// findRuns applies the optimizer's groups to the tensors, and joins neighbouring tensors with the
// same settings. A group without a tensor is an error, since its pattern is probably misspelled.
func findRuns(o job.Optimizer, ts []Tensor) ([]settingsRun, error) {
	groups, err := o.Groups.List()
	if err != nil {
		return nil, fmt.Errorf("what.optimizer.groups: %w", err)
	}
	matched := make([]bool, len(groups))
	var runs []settingsRun
	for _, t := range ts {
		r := settingsRun{lo: t.Offset, hi: t.Offset + t.Len(), lr: o.LR}
		if t.Decay {
			r.decay = o.WeightDecay
		}
		for i, g := range groups {
			if t.Statistic || !g.Matches(t.Name) {
				continue
			}
			if matched[i] = true; g.LR != nil {
				r.lr = *g.LR
			}
			if g.WeightDecay != nil {
				r.decay = *g.WeightDecay
			}
		}
		if n := len(runs); n > 0 && runs[n-1].lr == r.lr && runs[n-1].decay == r.decay {
			runs[n-1].hi = r.hi
		} else {
			runs = append(runs, r)
		}
	}
	if i := slices.Index(matched, false); i >= 0 {
		return nil, fmt.Errorf("what.optimizer.groups[%d].params is %q, which matches no trained parameter; "+
			"want a pattern of whole names, with * for any text. The names are %s",
			i, groups[i].Params, listNames(ts[len(Statistics(ts)):]))
	}
	return runs, nil
}

// listNames returns the first and the last names of the tensors, for an error.
func listNames(ts []Tensor) string {
	const shown = 4 // at each end
	var names []string
	for _, t := range ts {
		names = append(names, fmt.Sprintf("%.100q", t.Name))
	}
	if hidden := len(names) - 2*shown; hidden > 1 {
		names = slices.Replace(names, shown, shown+hidden, fmt.Sprintf("%d more", hidden))
	}
	return strings.Join(names, ", ")
}
