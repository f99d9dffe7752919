package job

import (
	"fmt"
	"math"
	"strings"
	"time"
)

// DefaultPreset is the preset of job files that name none. A few CPU cores train it in a minute.
const DefaultPreset = "small"

// nextItem is the preset for logs in which the next item matters, and not all items of the next
// weeks: film ratings, or courses.
const nextItem = "next_item"

// Presets lists the allowed values of what.model.preset.
func Presets() []string { return []string{nextItem, "pinnerformer", "small", "tiny"} }

// Objectives lists the allowed values of what.loss.objective.
func Objectives() []string {
	return []string{"dense_all_action_exact", "dense_all_action", "all_action", "sasrec", "next"}
}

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
	w := What{
		Shards: 24, // divides among 1, 2, 3, 4, 6, 8, 12 workers
		Loss: Loss{
			Objective: "dense_all_action_exact", Weights: "positions", NewestWeight: "one", HorizonDays: 28, LogQ: "on",
		},
		Optimizer: Optimizer{
			Name: "adamw", Beta1: .9, Beta2: .98, Eps: 1e-8, WeightDecay: .01, Schedule: "cosine", Warmup: .05, Clip: 1,
		},
		Precision: "float32",
		Reduction: "exact64",
		Mixed:     "refuse",
	}
	w.Model = Model{Dropout: .1, Temperature: .1}
	m := &w.Model
	switch preset {
	case "pinnerformer": // the published sizes; where nothing is published, our choice
		m.Layers, m.Width, m.Heads, m.Dim, m.Window = 6, 768, 8, 256, 256
		m.ActionDim, m.SurfaceDim, m.ItemHidden, m.Init = 32, 16, 1024, "normal"
		w.UsersPerShard, w.Negatives, w.Optimizer.LR = 128, Negatives{InBatch: 5000, Random: 8192}, 5e-4
	case "small", nextItem:
		m.Layers, m.Width, m.Heads, m.Dim, m.Window = 2, 128, 4, 128, 64
		m.ActionDim, m.SurfaceDim, m.ItemHidden, m.Init = 16, 16, 512, "identity"
		w.UsersPerShard, w.Negatives, w.Optimizer.LR = 4, Negatives{InBatch: 256, Random: 256}, 1.5e-3
	case "tiny": // for tests
		m.Layers, m.Width, m.Heads, m.Dim, m.Window = 1, 32, 2, 32, 16
		m.ActionDim, m.SurfaceDim, m.ItemHidden, m.Init = 8, 4, 128, "identity"
		w.UsersPerShard, w.Negatives, w.Optimizer.LR = 4, Negatives{InBatch: 32, Random: 32}, 2e-3
	default:
		return What{}, &FieldError{
			"what.model.preset", fmt.Sprintf("is %q; allowed: %s", clipText(preset), strings.Join(Presets(), ", ")),
		}
	}
	if preset == nextItem {
		w.Loss.Objective, m.Dropout, w.Optimizer.LR = "sasrec", .05, 5e-3
	}
	m.Preset, m.FFN = preset, ffnOf(m.Width)
	return w, nil
}

// ffnOf returns the default inner width of feed-forward layers. It is limited, so that a width that
// validation will refuse does not overflow.
func ffnOf(width int) int { return 4 * max(0, min(width, math.MaxInt32)) }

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

// defaultPositions is the number of positions of a user that dense_all_action draws, if the window
// has as many.
const defaultPositions = 32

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
	w.Optimizer.setDefaultsOfName(open)
	if w.Start.From != "" && open("what.optimizer.lr") {
		w.Optimizer.LR *= StartRate
	}
	if w.Task == TaskRank || w.HasProgram() {
		return // the other fields describe the model of embeddings
	}
	if open("what.model.ffn") {
		w.Model.FFN = ffnOf(w.Model.Width)
	}
	if open("what.loss.newest_weight") && w.Loss.Objective == "sasrec" && w.Model.Preset != nextItem {
		w.Loss.NewestWeight = "equal" // as in the baseline of the PinnerFormer paper
	}
	if l := &w.Loss; l.NewestWeight == "auto" {
		l.NewestWeight = "one"
		if l.trainsEveryPosition() && w.Model.Preset != nextItem {
			l.NewestWeight = "equal"
		}
	}
	if open("what.loss.positions") && w.Loss.Objective == "dense_all_action" {
		w.Loss.Positions = min(defaultPositions, w.Model.Window)
	}
}
