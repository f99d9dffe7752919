package job_test

import (
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/job"
)

// TestDefaultsOfSwitches checks defaults that depend on the objective and the optimizer.
func TestDefaultsOfSwitches(t *testing.T) {
	for _, c := range []struct {
		set    []string
		newest string
		draw   int
		decay  float64
	}{
		{nil, "one", 0, .01},
		{[]string{"what.loss.objective=sasrec"}, "equal", 0, .01},
		{[]string{"what.loss.objective=sasrec", "what.loss.newest_weight=one"}, "one", 0, .01},
		{[]string{"what.loss.newest_weight=equal", "what.loss.weights=pairs"}, "equal", 0, .01},
		{[]string{"what.loss.objective=dense_all_action"}, "one", 32, .01},
		{[]string{"what.loss.objective=dense_all_action", "what.loss.positions=64"}, "one", 64, .01},
		{[]string{"what.loss.newest_weight=auto"}, "equal", 0, .01},
		{[]string{"what.loss.newest_weight=auto", "what.loss.objective=all_action"}, "one", 0, .01},
		{[]string{"what.loss.newest_weight=auto", "what.model.preset=next_item"}, "one", 0, .01},
		// the whole window
		{[]string{"what.loss.objective=dense_all_action", "what.model.preset=tiny"}, "one", 16, .01},
		{[]string{"what.loss.objective=next"}, "one", 0, .01},
		{[]string{"what.loss.objective=all_action", "what.optimizer.name=adam"}, "one", 0, 0},
		{[]string{"what.optimizer.name=adam", "what.optimizer.weight_decay=0"}, "one", 0, 0},
	} {
		w := parse(t, minimal, c.set...).What
		if l := w.Loss; l.NewestWeight != c.newest || l.Positions != c.draw || w.Optimizer.WeightDecay != c.decay {
			t.Errorf("%q: %+v, decay %g; want %+v", c.set, l, w.Optimizer.WeightDecay, c)
		}
	}
}

// TestSwitchesThatDoNotGoTogether: an error gives the reason why two values exclude each other.
func TestSwitchesThatDoNotGoTogether(t *testing.T) {
	for _, c := range []struct{ set, want string }{
		{"what.loss.objective=sasrec what.loss.weights=pairs", `what.loss.weights is "pairs"; want positions for the objective sasrec, whose positions all have the same`},
		{"what.loss.objective=dense_all_action what.loss.weights=pairs", "want positions for the objective dense_all_action"},
		{"what.loss.objective=next what.loss.newest_weight=equal", `what.loss.newest_weight is "equal"; want one for the objective next, which does not train every position`},
		{"what.loss.objective=all_action what.loss.newest_weight=equal", "want one for the objective all_action"},
		{"what.loss.objective=dense_all_action what.loss.newest_weight=equal", "want one for the objective dense_all_action"},
		{"what.loss.objective=dense_all_action what.loss.positions=0", "what.loss.positions is 0; want 1 to 64"},
		{"what.loss.objective=dense_all_action what.loss.positions=65", "what.loss.positions is 65; want 1 to 64"},
		{"what.loss.objective=sasrec what.loss.positions=8", "only dense_all_action draws positions"},
		{"what.optimizer.name=adam what.optimizer.weight_decay=0.1", "what.optimizer.weight_decay is 0.1; want 0 for the optimizer adam"},
		{"what.negatives.in_batch=0 what.negatives.random=0", "what.negatives has in_batch 0 and random 0; want at least one negative, because"},
	} {
		_, err := job.Parse([]byte(minimal), "/jobs", strings.Fields(c.set)...)
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s:\n got  %v\n want %s", c.set, err, c.want)
		}
	}
}
