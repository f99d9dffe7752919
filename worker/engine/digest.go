package engine

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce/exact"
	"github.com/ringleader-dev/ringleader/checkpoints"
)

// memoryCheck says how a digest compares the state that it reads with the state that was written.
type memoryCheck struct {
	thorough bool // see WatchMemory
	// A shard of this pass has failed. It may have changed the model, and its own error says more.
	shardHasFailed bool
	inPlace        bool // no snapshot follows, so the digest makes no copy for one
}

// WatchMemory makes the engine compare every state that it reads with the state that it wrote. In a
// gang of two, a difference between the members does not tell whose memory has changed; in a larger
// gang the majority tells. Every step then reads the moments once more.
func (e *Engine) WatchMemory(on bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.watchMemory = on
}

// Digest returns the digest of the state that the next step will read. It hashes the parameters,
// and the moments only if the engine watches its memory. Otherwise it uses the moments' hash from
// when they were written: a change of a moment then shows in the digest after the next step. Only
// the goroutine that trains calls Digest.
//
// Unlike the digest that a step compares, it covers whole embedding tables.
func (e *Engine) Digest() ringleader.Digest {
	digest := e.readDigest(e.state.stepDigest, false)
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.tables == nil || e.readErr != nil || len(e.failures) > 0 {
		return digest
	}
	var tables uint64
	if tables, e.readErr = e.tables.HashTables(context.Background()); e.readErr != nil {
		e.step = NoState
	}
	return digest + ringleader.Digest(tables)
}

// FullDigest returns the digest of every word of the state, which a checkpoint stores. Only the
// goroutine that trains calls FullDigest.
func (e *Engine) FullDigest() ringleader.Digest { return e.readDigest(e.state.fullDigest, false) }

// FullDigestInPlace is FullDigest for a state of which no Snapshot or transfer is expected. The
// state of a custom optimizer then stays in its process.
func (e *Engine) FullDigestInPlace() ringleader.Digest {
	return e.readDigest(func(m stateMeta, c memoryCheck) (ringleader.Digest, error) {
		c.inPlace = true
		return e.state.fullDigest(m, c)
	}, false)
}

// CheckMemory returns a *ChangedError if the last Digest or FullDigest has read another state than
// the engine wrote. It returns the error of a training.Keeper that could not read the state.
func (e *Engine) CheckMemory() error { return e.readErr }

// readDigest calls stepDigest or fullDigest of the state, and keeps the error for CheckMemory. wide
// is that of meta.
func (e *Engine) readDigest(read func(stateMeta, memoryCheck) (ringleader.Digest, error), wide bool) ringleader.Digest {
	e.mu.Lock()
	defer e.mu.Unlock()
	digest, err := read(e.meta(wide), memoryCheck{thorough: e.watchMemory, shardHasFailed: len(e.failures) > 0})
	e.readErr = e.dropStateIfLost(err)
	return digest
}

// finishDigest makes the digest of a state from the hash of its model. Exponents and scalars are
// hashed as the words after three vectors of the given size.
func (m stateMeta) finishDigest(hash uint64, size int) ringleader.Digest {
	rest := hashExponents(m.exponents, uint64(3*size)) + exact.HashWords(m.scalars.Words(), uint64(3*size+len(m.exponents)))
	return exact.FinishDigest(hash+rest, m.step, m.job)
}

// hashExponents is exact.HashExponents. Threads share those of a large model, whose GPU waits.
func hashExponents(e []int8, first uint64) uint64 {
	const chunk = 1 << 16
	var rest atomic.Uint64
	var threads sync.WaitGroup
	for lo := chunk; lo < len(e); lo += chunk {
		threads.Go(func() { rest.Add(exact.HashExponents(e[lo:min(lo+chunk, len(e))], first+uint64(lo))) })
	}
	sum := exact.HashExponents(e[:min(chunk, len(e))], first)
	threads.Wait()
	return sum + rest.Load()
}

// digestOnHost returns the digest of a copy of a state. It advances the heartbeat, because a large
// state takes longer than the hang deadline.
func digestOnHost(st *checkpoints.State, heartbeat *atomic.Uint64) (digest ringleader.Digest) {
	beatDuring(heartbeat, func() { digest = st.Digest() })
	return digest
}
