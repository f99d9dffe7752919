package model

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/progress"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/worker/device"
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

// TowerOptions name a trained network of users and items.
type TowerOptions struct {
	Data *dataset.Dataset
	// Program opens the towers of a job with a program. It is nil for the other jobs, which need
	// the remaining fields.
	Program func(ctx context.Context) (Towers, error)

	Job       job.What
	Params    []checkpoints.Tensor // in the order of Tensors
	Device    device.Device
	Host      device.Device // a CPU that computes a part of each user's input; may be nil
	Placement Placement     // the part of Host
	// AsOfMS is the time as of which candidates have their popularity, see Dataset.VectorsAt. 0:
	// the cut.
	AsOfMS int64
	// ReplacedVectors are read in place of those of Data, see dataset.Vectors.Replaced.
	ReplacedVectors map[int32][]float32
	// AsImported gives candidates their stored popularity, as in histories, not the recent one.
	AsImported bool
}

// TowerSet has the towers of a trained network, of this package or of a program.
type TowerSet struct {
	Towers []Towers // one for each goroutine
	Dim    int      // length of an embedding
	Window int      // number of a user's actions that the towers read
	Notes  []string // see Model.Notes

	data     *dataset.Dataset
	openMore func(ctx context.Context) (Towers, error)
}

// allActions is the window of a program, which reads a user's whole history.
const allActions = math.MaxInt32

// OpenTowers opens towers for one goroutine. Close the set before the device.
func OpenTowers(ctx context.Context, o TowerOptions) (*TowerSet, error) {
	if o.Program != nil {
		s := &TowerSet{Window: allActions, data: o.Data, openMore: o.Program}
		if err := s.Resize(ctx, 1); err != nil {
			return nil, err
		}
		s.Dim = s.Towers[0].Dim()
		return s, nil
	}
	if o.Device == nil {
		return nil, errors.New("no device")
	}
	m, err := New(o.Job, o.Data.Meta())
	if err != nil {
		return nil, err
	}
	vectors := o.Data.VectorsAt(cmp.Or(o.AsOfMS, o.Data.Meta().CutMS))
	vectors.Replaced = o.ReplacedVectors
	if o.AsImported {
		vectors.Recent = nil
	}
	first, err := m.NewEmbedder(o.Device, o.Params, vectors)
	if err != nil {
		return nil, err
	}
	if o.Host != nil {
		if err := first.placeInput(o.Host, o.Params, o.Placement); err != nil {
			return nil, errors.Join(err, first.Close())
		}
	}
	return &TowerSet{
		Towers: []Towers{first}, Dim: m.Dim(), Window: o.Job.Model.Window, Notes: m.Notes(), data: o.Data,
		openMore: func(context.Context) (Towers, error) { return first.openBeside() },
	}, nil
}

// Resize opens or closes towers, until the set has towers for n goroutines.
func (s *TowerSet) Resize(ctx context.Context, n int) error {
	for len(s.Towers) < n {
		t, err := s.openMore(ctx)
		if err != nil {
			return err
		}
		s.Towers = append(s.Towers, t)
	}
	return s.closeFrom(n)
}

// EmbedItems returns the embeddings of the whole catalogue: items x Dim. It uses the first towers.
func (s *TowerSet) EmbedItems(ctx context.Context) ([]float32, error) {
	progress.Report(ctx, "embedding the items", 0, 0)
	out := make([]float32, s.data.Meta().Items*s.Dim)
	return out, s.Towers[0].Items(ctx, out)
}

// EmbedUsers returns the embedding of each users[k] with the actions up to endMS[k]: users x Dim.
// It gives atATime users at a time to the first towers.
func (s *TowerSet) EmbedUsers(ctx context.Context, users []int32, endMS []int64, atATime int) ([]float32, error) {
	out := make([]float32, len(users)*s.Dim)
	var b dataset.Batch
	for lo := 0; lo < len(users); lo += atATime {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		hi := min(lo+atATime, len(users))
		progress.Report(ctx, "embedding: users", hi, len(users))
		if err := s.data.Windows(&b, s.Window, users[lo:hi], endMS[lo:hi]); err != nil {
			return nil, fmt.Errorf("embed users: %w", err)
		}
		if err := s.Towers[0].Users(&b, out[lo*s.Dim:hi*s.Dim]); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// Close closes all towers.
func (s *TowerSet) Close() error { return s.closeFrom(0) }

// closeFrom closes Towers[n:], from the last on, because the first towers own the parameters.
func (s *TowerSet) closeFrom(n int) (err error) {
	for _, t := range slices.Backward(s.Towers[n:]) {
		err = errors.Join(err, t.Close())
	}
	s.Towers = s.Towers[:n]
	return err
}
