// Package recspec has the sections of a job file that describe the built-in recommender, with
// their defaults and checks: what.model, what.loss and what.negatives for the model of embeddings
// (PinnerFormer), and what.ranker for the ranking model.
//
// Package job parses the file, and holds these types in job.What. Their JSON is part of the job
// digest, so the names and the order of their fields must stay, and a new field needs omitzero.
package recspec

import (
	"github.com/ringleader-dev/ringleader/job/internal/check"
)

// Model are the sizes and switches of PinnerFormer. Sizes that are left out come from the preset.
type Model struct {
	// next_item, pinnerformer, small, tiny
	Preset string `yaml:"preset" json:"preset"`
	Layers int    `yaml:"layers" json:"layers"` // L
	Width  int    `yaml:"width" json:"width"`   // H
	Heads  int    `yaml:"heads" json:"heads"`   //
	// inner width of the feed-forward blocks and of the output MLP, 4H
	FFN         int     `yaml:"ffn" json:"ffn"`
	Dim         int     `yaml:"dim" json:"dim"`                 // D, of the embeddings
	Window      int     `yaml:"window" json:"window"`           // M, most recent actions
	ActionDim   int     `yaml:"action_dim" json:"action_dim"`   // d_a
	SurfaceDim  int     `yaml:"surface_dim" json:"surface_dim"` // d_s
	ItemHidden  int     `yaml:"item_hidden" json:"item_hidden"` // inner width of the item tower
	Dropout     float64 `yaml:"dropout" json:"dropout"`         // [0, 1)
	Temperature float64 `yaml:"temperature" json:"temperature"` // initial tau, >= 0.01
	// identity (towers start as the identity on the item vectors) or normal
	Init string `yaml:"init" json:"init"`
	Drop Drop   `yaml:"drop_features" json:"drop_features"` // leave-one-out ablation
	// each item has a learned vector beside its frozen one
	ItemIDs bool `yaml:"item_ids" json:"item_ids,omitzero"`
}

// Drop switches single features off, as in the paper's Table 6.
type Drop struct {
	Item     bool `yaml:"item" json:"item"`
	Action   bool `yaml:"action" json:"action"`
	Surface  bool `yaml:"surface" json:"surface"`
	Duration bool `yaml:"duration" json:"duration"`
	Absolute bool `yaml:"absolute_time" json:"absolute_time"`
	Relative bool `yaml:"relative_time" json:"relative_time"`
	Gap      bool `yaml:"gap_time" json:"gap_time"`
	Position bool `yaml:"position" json:"position"`
}

// Check reports the problems of what.model.
func (m *Model) Check(c *check.Checker) {
	c.CheckChoice("what.model.preset", m.Preset, Presets()...)
	c.CheckInt("what.model.layers", int64(m.Layers), 1, 64)
	c.CheckInt("what.model.width", int64(m.Width), 1, 1<<13)
	c.CheckInt("what.model.heads", int64(m.Heads), 1, 1<<8)
	c.CheckInt("what.model.ffn", int64(m.FFN), 1, 1<<15)
	c.CheckInt("what.model.dim", int64(m.Dim), 1, 1<<12)
	c.CheckInt("what.model.window", int64(m.Window), 1, 1<<13)
	c.CheckInt("what.model.action_dim", int64(m.ActionDim), 1, 1<<10)
	c.CheckInt("what.model.surface_dim", int64(m.SurfaceDim), 1, 1<<10)
	c.CheckInt("what.model.item_hidden", int64(m.ItemHidden), 1, 1<<15)
	c.CheckNumber("what.model.dropout", m.Dropout, m.Dropout >= 0 && m.Dropout < 1, "at least 0, less than 1")
	c.CheckNumber("what.model.temperature",
		m.Temperature, m.Temperature >= .01 && m.Temperature <= 10, "at least 0.01, at most 10")
	c.CheckChoice("what.model.init", m.Init, "identity", "normal")
	if m.Heads > 0 && m.Width > 0 && m.Width%m.Heads != 0 {
		c.AddError("what.model.heads", "is %d; want a divisor of what.model.width, which is %d", m.Heads, m.Width)
	}
	if m.Init == "identity" {
		m.checkIdentityStart(c)
	}
}

// checkIdentityStart checks what the identity start needs of the job. The sum GELU(x) - GELU(-x) =
// x takes two inner columns for each column.
func (m *Model) checkIdentityStart(c *check.Checker) {
	if m.Drop.Item {
		c.AddError("what.model.drop_features.item",
			"is true; want false with what.model.init identity, which starts from the item vectors")
	}
	if m.Width != m.Dim {
		c.AddError("what.model.init", "is \"identity\", which wants what.model.width and what.model.dim equal; "+
			"they are %d and %d", m.Width, m.Dim)
	}
	if m.FFN < 2*m.Width {
		c.AddError("what.model.init", "is \"identity\", which wants what.model.ffn at least twice what.model.width; "+
			"they are %d and %d", m.FFN, m.Width)
	}
}
