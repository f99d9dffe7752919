package model

import (
	"context"
	"math"

	"github.com/ringleader-dev/ringleader/dataset"
)

// Towers computes embeddings of users and items with the parameters of a checkpoint. Embeddings
// have unit length. An Embedder is one; a program of the user's own may be another. One goroutine
// uses it at a time.
type Towers interface {
	Dim() int // length of an embedding
	// Users writes the embedding of each user of b, which comes from dataset.Windows, to out. The
	// embedding of a user without tokens is zero.
	Users(b *dataset.Batch, out []float32) error
	// Items writes the embeddings of the whole catalogue to out.
	Items(ctx context.Context, out []float32) error
	Close() error
}

// AllActions is the window of towers that read a user's whole history.
const AllActions = math.MaxInt32
