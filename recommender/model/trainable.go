package model

import (
	"fmt"
	"strings"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/recspec"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// NewTrainable builds the model that a valid job asks for.
func NewTrainable(w job.What, meta dataset.Meta) (training.Trainable, error) {
	if w.Task != recspec.TaskRank {
		return New(w, meta)
	}
	if meta.Ranking == nil {
		return nil, fmt.Errorf("build ranker: %w", &job.FieldError{
			Field: "what.task", Text: "is rank, and the data set has no ranking requests; import it with --requests",
		})
	}
	e, err := meta.Ranking.ChooseEncoding(w)
	if err != nil {
		return nil, fmt.Errorf("build ranker: %w", err)
	}
	return NewRanker(w, meta, e)
}

// Spans divides the flat vector into the ranges that the backward pass finishes one after the
// other: the item tower, the user tower, the blocks from the last to the first, the input, and the
// temperature.
func (m *Model) Spans() []training.Span {
	n, spans := &m.net, []training.Span(nil)
	hi := n.logTau.offset
	cutAt := func(lo int) {
		spans = append(spans, training.Span{Lo: lo, Hi: hi})
		hi = lo
	}
	if m.hasItemTower() {
		cutAt(n.items.up.weight.offset)
	}
	cutAt(n.norm.gamma.offset)
	for i := len(n.blocks) - 1; i >= 0; i-- {
		cutAt(n.blocks[i].norm1.gamma.offset)
	}
	cutAt(0)
	return append(spans, training.Span{Lo: n.logTau.offset, Hi: m.length})
}

// hasItemTower is false for models of NewEncoded, whose items are already embeddings.
func (m *Model) hasItemTower() bool { return m.sizes.encoded == 0 }

// Groups lists the parts of the network, in canonical order. Every tensor is in one group. The
// parts of a Model are item ids, action types, surfaces, phases, input map, positions, block 0,
// block 1, ..., user tower, item tower and temperature.
func (p *parameters) Groups() []training.Group { return training.GroupTensors(p.Tensors(), groupOf) }

// groupOf returns the name of a tensor's group.
func groupOf(tensor string) string {
	word, rest, _ := strings.Cut(tensor, ".")
	switch word {
	case "embeddings":
		if tensor == itemTable {
			return "item ids"
		}
		if strings.HasPrefix(rest, "action.") {
			return "action types"
		}
		return "surfaces"
	case "encodings":
		return "phases"
	case "input":
		return "input map"
	case "position":
		return "positions"
	case "blocks":
		i, _, _ := strings.Cut(rest, ".")
		return "block " + i
	case "norm", "output":
		return "user tower"
	case "items":
		return "item tower"
	case "log_temperature":
		return "temperature"
	}
	return word // a ranker's tensors
}
