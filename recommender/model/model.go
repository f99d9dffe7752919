package model

import (
	"fmt"
	"math"
	"slices"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/recspec"
)

// Values of a job's fields.
const (
	// every token predicts all positives of its horizon
	objectiveExact = "dense_all_action_exact"
	// random tokens predict one of them, as in PinnerFormer
	objectiveDense     = "dense_all_action"
	objectiveAllAction = "all_action" // the newest token predicts some of them
	objectiveSASRec    = "sasrec"     // every token predicts its next positive
	objectiveNext      = "next"       // the newest token predicts its next positive

	newestOne = "one" // the newest token weighs like every other token
	// the newest token weighs as much as all other tokens of the user together
	newestEqual = "equal"

	// mean over a user's tokens of the mean over each token's targets
	weightsPositions = "positions"
	weightsPairs     = "pairs" // mean over a user's pairs of a token and a target
	// like positions, but a sum over the tokens, divided by the window: a token weighs the same in
	// short and long histories
	weightsTokens = "tokens"

	logQOn        = "on"        // negatives and positives are corrected
	logQOff       = "off"       // no score is corrected
	logQCorrected = "corrected" // only negatives are corrected, because positives are not sampled

	precisionBFloat16 = "bfloat16" // of the operands of matrix products

	initIdentity = "identity"
)

// minTemperature is the lower bound of tau.
const minTemperature = 0.01

const dayMS = 24 * 60 * 60 * 1000

// Model is a network of a fixed shape. It holds no parameters and no device memory, and is safe for
// concurrent use.
type Model struct {
	parameters
	what     job.What
	sizes    sizes
	features features
	horizon  int64 // K, milliseconds
	notes    []string
	net      network
}

// sizes determine the shapes.
type sizes struct {
	layers, width, heads, ffn, dim, window, itemHidden int // of the job
	items, vector, actions, surfaces                   int // of the data
	actionDim, surfaceDim                              int
	// width of encoded tokens, see NewEncoded; else 0
	encoded int
}

// New builds the model of a valid job for a data set. If the data set lacks the column of a
// feature, the feature is switched off, and Notes says so. Any catalogue, log and item vectors suit
// a valid job: negatives are drawn with repetitions, and a horizon may be longer than the log.
func New(w job.What, meta dataset.Meta) (*Model, error) {
	m := &Model{parameters: parameters{seed: w.Seed}, what: w, horizon: int64(math.Round(w.Loss.HorizonDays * dayMS)), sizes: sizesOf(&w.Model)}
	m.sizes.items, m.sizes.vector, m.sizes.actions, m.sizes.surfaces = meta.Items, meta.VectorDim, len(meta.Types), len(meta.Surfaces)
	m.chooseFeatures(meta)
	if err := m.checkData(); err != nil {
		return nil, fmt.Errorf("build model: %w", err)
	}
	m.placeTensors()
	return m, nil
}

func sizesOf(m *recspec.Model) sizes {
	return sizes{
		layers: m.Layers, width: m.Width, heads: m.Heads, ffn: m.FFN, dim: m.Dim, window: m.Window, itemHidden: m.ItemHidden,
		actionDim: m.ActionDim, surfaceDim: m.SurfaceDim,
	}
}

// checkData checks what a job alone cannot tell: whether the data set has a feature for the model.
func (m *Model) checkData() error {
	if m.inputWidth() == 0 {
		return &job.FieldError{Field: "what.model.drop_features", Text: "switches off every feature that the data set has; want at least one"}
	}
	return nil
}

// Notes lists what the user should know about the model: features that are off because the data set
// has no column for them.
func (m *Model) Notes() []string { return slices.Clone(m.notes) }

// Dim returns the dimension of the embeddings, D.
func (m *Model) Dim() int { return m.sizes.dim }
