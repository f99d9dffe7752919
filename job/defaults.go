package job

import (
	"fmt"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader/job/internal/check"
	"github.com/ringleader-dev/ringleader/job/recspec"
)

// Default returns a job with all defaults of the preset. The job is not valid yet: it has no data
// and no number of steps.
func Default(preset string) (Spec, error) {
	what, err := defaultWhat(preset)
	if err != nil {
		return Spec{}, err
	}
	s := Spec{Name: "job", What: what, How: defaultHow()}
	s.How.Workers.Max = s.What.Shards
	return s, nil
}

// defaultOf is like Default, and also knows the preset of earlier versions.
func defaultOf(preset string) (Spec, error) {
	if preset != formerPreset {
		return Default(preset)
	}
	s, err := Default("pinnerformer")
	s.What.Model.Window = formerWindow
	return s, err
}

func defaultWhat(preset string) (What, error) {
	p, ok := recspec.FindPreset(preset)
	if !ok {
		return What{}, &FieldError{
			"what.model.preset", fmt.Sprintf("is %q; allowed: %s", check.ClipText(preset), strings.Join(recspec.Presets(), ", ")),
		}
	}
	w := What{
		Shards: 24, // divides among 1, 2, 3, 4, 6, 8, 12 workers
		Model:  p.Model, Loss: p.Loss, Negatives: p.Negatives, UsersPerShard: p.UsersPerShard,
		Optimizer: Optimizer{
			Name: "adamw", Beta1: .9, Beta2: .98, Eps: 1e-8, WeightDecay: .01, Schedule: "cosine", Warmup: .05, Clip: 1,
		},
		Precision: "float32",
		Reduction: "exact64",
		Mixed:     "refuse",
	}
	w.Optimizer.LR = p.LR
	return w, nil
}

func defaultHow() How {
	return How{
		Checkpoint:  Checkpoint{Every: 100, Keep: 3},
		Workers:     Workers{Min: 1},
		Device:      "cpu",
		MaxRestarts: 30,
		Deadlines: Deadlines{
			Hang:     Duration(2 * time.Second),
			Store:    Duration(30 * time.Second),
			Holder:   Duration(time.Minute),
			Assemble: Duration(20 * time.Second),
		},
	}
}

// setDependentDefaults fills in the defaults that depend on other fields, unless the job file gives
// a value.
func (s *Spec) setDependentDefaults(given map[string]int) {
	open := func(field string) bool {
		_, ok := given[field]
		return !ok
	}
	w := &s.What
	if open("how.workers.max") {
		s.How.Workers.Max = w.Shards
	}
	if open("how.evaluate.required") {
		s.How.Evaluate.Required = w.HasProgram() || s.How.Evaluate.Every > 0
	}
	w.Optimizer.setDefaultsOfName(open)
	if w.Start.From != "" && open("what.optimizer.lr") {
		w.Optimizer.LR *= StartRate
	}
	if w.Task == recspec.TaskRank || w.HasProgram() {
		return // the other fields describe the model of embeddings
	}
	recspec.SetDependentDefaults(&w.Model, &w.Loss, open)
}
