package serving

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"

	"github.com/cespare/xxhash/v2"
	"golang.org/x/sync/errgroup"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/littleendian"
	"github.com/ringleader-dev/ringleader/recommender/model"
)

const (
	usersMatrix = "users.safetensors"
	usersPrefix = "users-part-"
)

func partName(k int) string { return fmt.Sprintf("%s%05d.parquet", usersPrefix, k) }

// hasRow tells whether a user gets a vector.
func (x *export) hasRow(user int) bool {
	q := x.Data.User(user)
	return q.TimeMS[0] <= x.AsOfMS && !x.Data.IsHidden(q.ID)
}

// makeUsers writes the files of the users. It keeps parts that an earlier run has finished.
func (x *export) makeUsers(ctx context.Context, v *previousVectors) (files []checkpoints.FileInfo, err error) {
	if err := x.towers.Resize(ctx, x.Threads); err != nil {
		return nil, err
	}
	matrix, err := x.storeFile(ctx, usersMatrix, func(w io.Writer) error {
		if err := x.writeHeader(w, x.users); err != nil {
			return err
		}
		for k := 0; k*x.PartUsers < x.meta.Users; k++ {
			p, info, err := x.finishPart(ctx, v, k, x.isOwnPart(k))
			if err != nil {
				return err
			}
			files = append(files, info)
			if _, err := w.Write(littleendian.Bytes(p.vectors)); err != nil {
				return err
			}
		}
		return nil
	})
	// The items need the memory of the other towers.
	return append(files, matrix), errors.Join(err, x.towers.Resize(ctx, 1))
}

// finishPart returns part k, which it makes unless a run has finished it.
func (x *export) finishPart(ctx context.Context, v *previousVectors, k int, isCounted bool) (*part, checkpoints.FileInfo, error) {
	p, info, err := x.readFinishedPart(ctx, partName(k))
	if err == nil && p == nil {
		return x.makePart(ctx, v, k)
	}
	if err == nil && len(p.ids) > 0 && !isCounted {
		x.countUsers(&x.report.Found, len(p.ids))
	}
	return p, info, err
}

// makePart computes part k and stores it.
func (x *export) makePart(ctx context.Context, v *previousVectors, k int) (*part, checkpoints.FileInfo, error) {
	p := &part{dim: x.id.Dim}
	var users []int32
	for u := k * x.PartUsers; u < min((k+1)*x.PartUsers, x.meta.Users); u++ {
		if x.hasRow(u) {
			users, p.ids = append(users, int32(u)), append(p.ids, x.Data.User(u).ID)
		}
	}
	n := len(users)
	p.asOfMS, p.inputs, p.vectors = make([]int64, n), make([]uint64, n), make([]uint16, n*p.dim)
	var known map[string]vector
	var err error
	if n > 0 {
		known, err = v.readVectors(ctx, p.ids[0], p.ids[n-1])
	}
	if err == nil {
		err = x.computePart(ctx, p, users, known)
	}
	if err != nil {
		return nil, checkpoints.FileInfo{}, err
	}
	info, err := x.storeFile(ctx, partName(k), p.writeTo)
	if err == nil {
		err = x.writePartSum(ctx, info)
	}
	return p, info, err
}

// countUsers adds users to one of the report's numbers, and reports the progress.
func (x *export) countUsers(number *int, users int) {
	x.mu.Lock()
	defer x.mu.Unlock()
	*number += users
	r := &x.report
	x.Progress(Progress{Done: r.Found + r.Kept + r.Made, Found: r.Found, Total: x.total})
}

// computePart fills in the rows of a part, with a goroutine for each of the towers.
func (x *export) computePart(ctx context.Context, p *part, users []int32, known map[string]vector) error {
	g, ctx := errgroup.WithContext(ctx)
	var next atomic.Int64
	for _, towers := range x.towers.Towers {
		g.Go(func() error {
			e := &userEmbedder{towers: towers, out: make([]float32, p.dim)}
			for {
				i := int(next.Add(1)) - 1
				if i >= len(users) {
					return nil
				}
				if err := ctx.Err(); err != nil {
					return err
				}
				if err := x.computeUser(e, p, i, users[i], known[p.ids[i]]); err != nil {
					return fmt.Errorf("user %s: %w", p.ids[i], err)
				}
			}
		})
	}
	return g.Wait()
}

// userEmbedder holds the towers and the memory of one goroutine.
type userEmbedder struct {
	towers model.Towers
	batch  dataset.Batch
	input  []byte
	out    []float32
}

// computeUser fills in row i. It copies the known vector if the model's input did not change. Each
// user is alone in a batch, so that other users cannot change the bits.
func (x *export) computeUser(e *userEmbedder, p *part, i int, user int32, known vector) error {
	if err := x.Data.Windows(&e.batch, x.towers.Window, []int32{user}, []int64{x.AsOfMS}); err != nil {
		return err
	}
	e.input = x.appendInput(e.input[:0], &e.batch)
	p.asOfMS[i], p.inputs[i] = e.batch.TimeMS[len(e.batch.TimeMS)-1], xxhash.Sum64(e.input)
	if known.halves != nil && known.input == p.inputs[i] {
		copy(p.vector(i), known.halves)
		x.countUsers(&x.report.Kept, 1)
		return nil
	}
	if err := e.towers.Users(&e.batch, e.out); err != nil {
		return err
	}
	x.countUsers(&x.report.Made, 1)
	return toHalves(p.vector(i), e.out)
}
