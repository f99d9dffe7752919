package model

import (
	"context"
	"fmt"
	"slices"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/worker/device"
)

// These numbers of tokens and items are embedded at a time, which bounds the memory. A user's
// tokens are never divided.
const (
	tokensAtATime = 4096
	itemsAtATime  = 4096
)

// Users writes the embedding at each user's newest token, without dropout, to out: users x D. The
// embedding of a user without tokens is zero. b comes from dataset.Windows, with the model's window
// and the data set that the model was built for; Users does not check it again.
func (r *Runner) Users(params device.F32, b *dataset.Batch, out []float32) error {
	if want := len(b.User) * r.m.sizes.dim; params.N != r.m.length || len(out) != want {
		return fmt.Errorf("embed users: %d parameters and room for %d numbers, want %d and %d", params.N, len(out), r.m.length, want)
	}
	clear(out)
	for lo := 0; lo < len(b.User); {
		hi := lo + 1
		for hi < len(b.User) && b.Offset[hi+1]-b.Offset[lo] <= tokensAtATime {
			hi++
		}
		if err := r.embedUserRange(params, b, lo, hi, out); err != nil {
			return fmt.Errorf("embed users: %w", err)
		}
		lo = hi
	}
	return nil
}

func (r *Runner) embedUserRange(params device.F32, b *dataset.Batch, lo, hi int, out []float32) error {
	r.readUsers(b, lo, hi)
	served := r.tokens.served
	if len(served) == 0 {
		return nil
	}
	if err := r.prepareInput(b, lo, hi); err != nil {
		return err
	}
	p := &pass{r, layers{on: r.lane, params: params}}
	if err := p.embedUsers(context.Background()); err != nil {
		return err
	}
	dim := r.m.sizes.dim
	r.rows = slices.Grow(r.rows[:0], len(served)*dim)[:len(served)*dim]
	device.Download(r.lane, r.rows, r.act.users.unit.Data)
	if err := r.lane.Sync(); err != nil {
		return err
	}
	for i, u := range served {
		copy(out[int(u)*dim:int(u+1)*dim], r.rows[i*dim:])
	}
	return nil
}

// readUsers reads the features that this runner encodes.
func (r *Runner) readUsers(b *dataset.Batch, lo, hi int) {
	r.items.reset()
	r.tokens.readUsers(b, lo, hi, &r.features, &r.items)
	r.chooseVectors(r.shardInput)
}

func (r *Runner) prepareInput(b *dataset.Batch, lo, hi int) error {
	if r.front != nil {
		return r.receiveInput(b, lo, hi)
	}
	return r.uploadInput(false)
}

// Items writes the embeddings of the whole catalogue to out: items x D. It ends early if ctx does,
// because a large catalogue may take minutes.
func (r *Runner) Items(ctx context.Context, params device.F32, out []float32) error {
	s := &r.m.sizes
	if want := s.items * s.dim; params.N != r.m.length || len(out) != want {
		return fmt.Errorf("embed items: %d parameters and room for %d numbers, want %d and %d", params.N, len(out), r.m.length, want)
	}
	for lo := 0; lo < s.items; lo += itemsAtATime {
		if err := ctx.Err(); err != nil {
			return fmt.Errorf("embed items: %w", err)
		}
		hi := min(lo+itemsAtATime, s.items)
		if err := r.embedItemRange(params, lo, hi, out[lo*s.dim:hi*s.dim]); err != nil {
			return fmt.Errorf("embed items: %w", err)
		}
	}
	return nil
}

func (r *Runner) embedItemRange(params device.F32, lo, hi int, out []float32) error {
	n, s, m := hi-lo, &r.m.sizes, &r.act
	r.items.reset()
	for item := lo; item < hi; item++ {
		r.items.rowOf(int32(item))
	}
	r.items.endCandidates(r.vectors.Vectors)
	r.chooseVectors(r.shardInput)
	err := r.arena.fitBuffers(func() {
		r.reserveVectors()
		a := r.itemPart.reserve(&r.arena)
		m.scored, m.items = a.takeEnd(m.vectors), a.takeTower(n, s.itemHidden, s.dim, false)
	})
	if err != nil {
		return err
	}
	r.uploadVectors()
	p := &pass{r, layers{on: r.lane, params: params}}
	p.addLearnedVectors()
	p.embedItems()
	device.Download(r.lane, out, m.items.unit.Data)
	return r.lane.Sync()
}
