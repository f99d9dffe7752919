package dataset

import "context"

// A label with a window tells what happened up to the end of that window. So a data set whose
// rankers must know nothing from its cut on hides the label already for the impressions of one
// window before the cut. They train the other labels, and judge this one: with buy=7d, last week's
// pages say whether today's ranker predicts purchases. Holding out only the last day's pages would
// judge no purchase at all, because their windows are still open.

// ChooseLabelCuts returns Ranking.LabelCutsMS for a complete window, and the labels' own windows.
func (r *Ranking) ChooseLabelCuts(windowsMS []int64) (cutsMS []int64) {
	if r.CutMS == r.UntilMS {
		return nil
	}
	for _, ms := range windowsMS {
		cutsMS = append(cutsMS, max(r.StartMS, r.CutMS-ms+1))
	}
	return cutsMS
}

// readLabelCuts returns RankerInputs.LabelCutsMS.
func (d *Dataset) readLabelCuts(ctx context.Context) (cutsMS []int64, _ error) {
	r := d.meta.Ranking
	if r.LabelCutsMS != nil || r.ListWindows() == nil {
		return r.LabelCutsMS, nil
	}
	var times *ServedTimes
	if err := d.ReadRecord(ctx, ServedName, &times); times == nil {
		if isMissing(err) { // a job needs no record
			return nil, nil
		}
		return nil, err
	}
	for l, ms := range r.ListWindows() {
		// The shop's own impressions have their labels at once.
		cutsMS = append(cutsMS, min(r.CutMS, max(times.FindClosed(l)-ms+1, times.StartMS, times.OwnUntilMS)))
	}
	return cutsMS, nil
}

// FindLabelCut returns the time from which the ranker has seen no impression's label, or 0 if that
// is unknown. in may be nil.
func (in *RankerInputs) FindLabelCut(label int) int64 {
	if in == nil {
		return 0
	}
	if label < len(in.LabelCutsMS) {
		return in.LabelCutsMS[label]
	}
	return in.CutMS
}

// HasLearned is false if the label has a window, and no training impression had it.
func (e *Encoding) HasLearned(r *Ranking, label int) bool {
	return r.ListWindows() == nil || label >= len(e.LabelRates) || e.LabelRates[label] > 0
}
