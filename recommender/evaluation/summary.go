package evaluation

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"
)

// FormatSummary returns a few indented lines that compare the model's Recall@10 on all targets with
// its counts alone, the best baseline and popularity. model is the label of the model's line.
func (r *Report) FormatSummary(model string) string {
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 3, ' ', 0)
	fmt.Fprintf(w, "  %s\t%.3f\t95 %% interval: %.3f to %.3f\n", model, r.RecallAt10, r.Interval[0], r.Interval[1])
	writeRow := func(label, name string) {
		if other, has := r.Baselines[name]; has {
			fmt.Fprintf(w, "  %s\t%.3f\t%s\n", label, other.RecallAt10, describeLead(other.ModelMinus))
		}
	}
	writeRow("the counts alone", countsName)
	best := findBestBaseline(r)
	writeRow("the best baseline, "+best, best)
	writeRow("the most popular items", "popular")
	_ = w.Flush() // a strings.Builder returns no errors
	return b.String()
}

func findBestBaseline(r *Report) string {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(r.Baselines)), func(name string) bool {
		return !IsBaseline(name)
	})
	if len(names) == 0 {
		return ""
	}
	return slices.MaxFunc(names, func(a, b string) int {
		return cmp.Compare(r.Baselines[a].RecallAt10, r.Baselines[b].RecallAt10)
	})
}

// describeLead says whether the interval of the model's lead excludes 0.
func describeLead(lead *Lead) string {
	switch {
	case lead == nil:
		return ""
	case !lead.Clear():
		return "level with the model"
	case lead.RecallAt10 > 0:
		return "behind the model"
	}
	return "ahead of the model"
}
