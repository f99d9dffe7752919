package training

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/job"
)

// tenEach returns tensors of 10 elements. Weights have decay, and means are running statistics.
func tenEach(names ...string) (ts []Tensor) {
	for _, name := range names {
		ts = append(ts, Tensor{
			Name: name, Shape: []int{10}, Offset: SizeOf(ts),
			Decay: strings.HasSuffix(name, "weight"), Statistic: strings.HasSuffix(name, "mean"),
		})
	}
	return ts
}

func TestGroups(t *testing.T) {
	ts := tenEach("body.mean", "body.weight", "body.bias", "head.weight", "head.bias")
	for groups, want := range map[job.ParameterGroups][]settingsRun{
		``: {{0, 10, 1, 0}, {10, 20, 1, .5}, {20, 30, 1, 0}, {30, 40, 1, .5}, {40, 50, 1, 0}},
		// Running statistics never decay.
		`[{"params":"*","weight_decay":0.1}]`: {{0, 10, 1, 0}, {10, 50, 1, .1}},
		// A later group overrides only the fields that it has.
		`[{"params":"*","lr":0,"weight_decay":0.2},{"params":"head.*","lr":0.3}]`: {
			{0, 10, 1, 0}, {10, 30, 0, .2}, {30, 50, .3, .2},
		},
	} {
		got, err := findRuns(job.Optimizer{LR: 1, WeightDecay: .5, Groups: groups}, ts)
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: %v, %v; want %v", groups, got, err, want)
		}
	}
}

func TestGroupWithoutParameters(t *testing.T) {
	names := []string{"norm.mean"}
	for i := range 100 {
		names = append(names, fmt.Sprint("w", i))
	}
	_, err := NewOptimizer(job.Optimizer{Groups: `[{"params":"w*","lr":0},{"params":"norm.*","lr":0}]`}, tenEach(names...))
	for _, want := range []string{
		`what.optimizer.groups[1].params is "norm.*", which matches no trained parameter`,
		`are "w0", "w1", "w2", "w3", 92 more, "w96", "w97", "w98", "w99"`,
	} {
		if !IsJobError(err) || !strings.Contains(err.Error(), want) {
			t.Errorf("got  %v\nwant %s", err, want)
		}
	}
}
