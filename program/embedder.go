package program

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/program/internal/pyproc"
)

// itemsAtATime is the number of items that a program embeds at a time.
const itemsAtATime = 4096

// Embedder computes unit vectors with a program's functions users and items. It has a process of
// its own. One goroutine uses it at a time. It implements model.Towers.
type Embedder struct {
	process *computeProcess
	params  *os.File // closed with the embedder; may be nil
	items   int
	dim     int
}

// NewEmbedder opens an embedder with the parameters of a checkpoint, in the order of Tensors. Close
// it before the program. The program must not have its own optimizer.
func (p *Program) NewEmbedder(ctx context.Context, params []checkpoints.Tensor) (*Embedder, error) {
	return p.NewEmbedderOfState(ctx, &checkpoints.State{Params: params})
}

// NewEmbedderOfState is NewEmbedder for the state of any program.
func (p *Program) NewEmbedderOfState(ctx context.Context, st *checkpoints.State) (*Embedder, error) {
	file, err := p.shareModel(st)
	if err != nil {
		return nil, err
	}
	e, err := p.openEmbedder(ctx, file)
	if err != nil {
		file.Close()
		return nil, err
	}
	e.params = file
	return e, nil
}

// openEmbedder opens an embedder with the model in a file, which stays open until Close.
func (p *Program) openEmbedder(ctx context.Context, model *os.File) (*Embedder, error) {
	if !p.Embeds || p.options.sequences == nil {
		return nil, errors.New("the program makes no vectors; want the functions users(model, histories) and items(model, index), and a job with what.data")
	}
	e := &Embedder{process: p.newModelProcess(model), items: p.options.sequences.items}
	first, err := e.embed(ctx, pyproc.EmbedItemsRequest{To: 1}, 1)
	if err != nil {
		return nil, errors.Join(err, e.Close())
	}
	e.dim = len(first)
	return e, nil
}

// Dim returns the length of a vector.
func (e *Embedder) Dim() int { return e.dim }

// Users writes the vector of each user to out: users x Dim. The vector of a user without actions is
// zero.
func (e *Embedder) Users(b *dataset.Batch, out []float32) error {
	clear(out)
	var h histories
	var rows []int // of the users with actions
	for k := range b.User {
		if lo, hi := b.Offset[k], b.Offset[k+1]; lo < hi {
			h.add(b.Item[lo:hi], b.TimeMS[lo:hi], b.Action[lo:hi])
			rows = append(rows, k)
		}
	}
	if len(rows) == 0 {
		return nil
	}
	file, err := h.share()
	if err != nil {
		return err
	}
	defer file.Close()
	vectors, err := e.embed(context.Background(), pyproc.EmbedUsersRequest{}, len(rows), file)
	if err != nil {
		return err
	}
	for i, k := range rows {
		copy(out[k*e.dim:(k+1)*e.dim], vectors[i*e.dim:])
	}
	return nil
}

// Items writes the vectors of the whole catalogue to out: items x Dim.
func (e *Embedder) Items(ctx context.Context, out []float32) error {
	for lo := 0; lo < e.items; lo += itemsAtATime {
		hi := min(lo+itemsAtATime, e.items)
		vectors, err := e.embed(ctx, pyproc.EmbedItemsRequest{From: lo, To: hi}, hi-lo)
		if err != nil {
			return err
		}
		copy(out[lo*e.dim:], vectors)
	}
	return nil
}

// embed asks for the vectors of some rows.
func (e *Embedder) embed(ctx context.Context, request pyproc.Request, rows int, files ...*os.File) ([]float32, error) {
	file, err := pyproc.MemoryFile("vectors")
	if err != nil {
		return nil, err
	}
	defer file.Close()
	if err := e.process.call(ctx, request, nil, pyproc.CallOptions{Files: append(files, file)}); err != nil {
		return nil, err
	}
	memory, err := mapFile(file)
	if err != nil {
		return nil, err
	}
	vectors := slices.Clone(unsafe.Slice((*float32)(unsafe.Pointer(unsafe.SliceData(memory))), len(memory)/4))
	if err := unix.Munmap(memory); err != nil {
		return nil, err
	}
	if dim := len(vectors) / rows; e.dim != 0 && dim != e.dim {
		return nil, fmt.Errorf("the program made vectors of length %d; those of the first item have %d", dim, e.dim)
	}
	return vectors, nil
}

// Close ends the embedder's process.
func (e *Embedder) Close() error {
	e.process.close()
	if e.params == nil {
		return nil
	}
	return e.params.Close()
}
