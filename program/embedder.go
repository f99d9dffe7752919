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
	"github.com/ringleader-dev/ringleader/internal/littleendian"
)

// itemsAtATime is the number of items that a program embeds at a time.
const itemsAtATime = 4096

// Embedder computes unit vectors with a program's functions users and items. It has a process of
// its own. One goroutine uses it at a time. It implements model.Towers.
type Embedder struct {
	lane   *Lane
	params *os.File
	items  int
	dim    int
}

// NewEmbedder opens an embedder with the parameters of a checkpoint, in the order of Tensors. Close
// it before the program.
func (p *Program) NewEmbedder(ctx context.Context, params []checkpoints.Tensor) (*Embedder, error) {
	if !p.Embeds || p.options.sequences == nil {
		return nil, errors.New("the program makes no vectors; want the functions users(model, histories) and items(model, index), and a job with what.data")
	}
	file, err := p.shareParameters(params)
	if err != nil {
		return nil, err
	}
	e := &Embedder{lane: &Lane{program: p, memory: []*os.File{file}}, params: file, items: p.options.sequences.items}
	first, err := e.embed(ctx, map[string]any{"op": "embed_items", "from": 0, "to": 1}, 1)
	if err != nil {
		return nil, errors.Join(err, e.Close())
	}
	e.dim = len(first)
	return e, nil
}

// shareParameters copies parameters to memory that the program can map. It refuses those of another
// network.
func (p *Program) shareParameters(params []checkpoints.Tensor) (*os.File, error) {
	if len(params) != len(p.Tensors) {
		return nil, fmt.Errorf("parameters: %d tensors; the program's network has %d", len(params), len(p.Tensors))
	}
	file, err := memoryFile("parameters")
	for i, t := range p.Tensors {
		if err == nil && (params[i].Name != t.Name || !slices.Equal(params[i].Shape, t.Shape)) {
			err = fmt.Errorf("parameters: tensor %d is %s %v; the program's network has %s %v",
				i, params[i].Name, params[i].Shape, t.Name, t.Shape)
		}
		if err == nil {
			_, err = file.Write(littleendian.Bytes(params[i].Data))
		}
	}
	if err != nil && file != nil {
		file.Close()
	}
	return file, err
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
	vectors, err := e.embed(context.Background(), map[string]any{"op": "embed_users"}, len(rows), file)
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
		vectors, err := e.embed(ctx, map[string]any{"op": "embed_items", "from": lo, "to": hi}, hi-lo)
		if err != nil {
			return err
		}
		copy(out[lo*e.dim:], vectors)
	}
	return nil
}

// embed asks for the vectors of some rows.
func (e *Embedder) embed(ctx context.Context, request any, rows int, files ...*os.File) ([]float32, error) {
	file, err := memoryFile("vectors")
	if err != nil {
		return nil, err
	}
	defer file.Close()
	if err := e.lane.ask(ctx, request, nil, append(files, file)...); err != nil {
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
	e.lane.Close()
	return e.params.Close()
}
