package recspec

import (
	"math"
)

// DefaultPreset is the preset of job files that name none. A few CPU cores train it in a minute.
const DefaultPreset = "small"

// nextItem is the preset for logs in which the next item matters, and not all items of the next
// weeks: film ratings, or courses.
const nextItem = "next_item"

// Presets lists the allowed values of what.model.preset.
func Presets() []string { return []string{nextItem, "pinnerformer", "small", "tiny"} }

// Preset has the defaults that what.model.preset selects.
type Preset struct {
	Model         Model
	Loss          Loss
	Negatives     Negatives
	UsersPerShard int     // what.users_per_shard
	LR            float64 // what.optimizer.lr
}

// FindPreset returns one of Presets by its name.
func FindPreset(preset string) (_ Preset, found bool) {
	p := Preset{
		Loss: Loss{
			Objective: "dense_all_action_exact", Weights: "positions", NewestWeight: "one", HorizonDays: 28, LogQ: "on",
		},
	}
	p.Model = Model{Dropout: .1, Temperature: .1}
	m := &p.Model
	switch preset {
	case "pinnerformer": // the published sizes; where nothing is published, our choice
		m.Layers, m.Width, m.Heads, m.Dim, m.Window = 6, 768, 8, 256, 256
		m.ActionDim, m.SurfaceDim, m.ItemHidden, m.Init = 32, 16, 1024, "normal"
		p.UsersPerShard, p.Negatives, p.LR = 128, Negatives{InBatch: 5000, Random: 8192}, 5e-4
	case "small", nextItem:
		m.Layers, m.Width, m.Heads, m.Dim, m.Window = 2, 128, 4, 128, 64
		m.ActionDim, m.SurfaceDim, m.ItemHidden, m.Init = 16, 16, 512, "identity"
		p.UsersPerShard, p.Negatives, p.LR = 4, Negatives{InBatch: 256, Random: 256}, 1.5e-3
	case "tiny": // for tests
		m.Layers, m.Width, m.Heads, m.Dim, m.Window = 1, 32, 2, 32, 16
		m.ActionDim, m.SurfaceDim, m.ItemHidden, m.Init = 8, 4, 128, "identity"
		p.UsersPerShard, p.Negatives, p.LR = 4, Negatives{InBatch: 32, Random: 32}, 2e-3
	default:
		return Preset{}, false
	}
	if preset == nextItem {
		p.Loss.Objective, m.Dropout, p.LR = "sasrec", .05, 5e-3
	}
	m.Preset, m.FFN = preset, ffnOf(m.Width)
	return p, true
}

// ffnOf returns the default inner width of feed-forward layers. It is limited, so that a width that
// validation will refuse does not overflow.
func ffnOf(width int) int { return 4 * max(0, min(width, math.MaxInt32)) }

// defaultPositions is the number of positions of a user that dense_all_action draws, if the window
// has as many.
const defaultPositions = 32

// SetDependentDefaults fills in the defaults that depend on other fields. open tells whether the
// job file leaves a field without a value.
func SetDependentDefaults(m *Model, l *Loss, open func(field string) bool) {
	if open("what.model.ffn") {
		m.FFN = ffnOf(m.Width)
	}
	if open("what.loss.newest_weight") && l.Objective == "sasrec" && m.Preset != nextItem {
		l.NewestWeight = "equal" // as in the baseline of the PinnerFormer paper
	}
	if l.NewestWeight == "auto" {
		l.NewestWeight = "one"
		if l.trainsEveryPosition() && m.Preset != nextItem {
			l.NewestWeight = "equal"
		}
	}
	if open("what.loss.positions") && l.Objective == "dense_all_action" {
		l.Positions = min(defaultPositions, m.Window)
	}
}
