package engine

import (
	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/device"
	"github.com/ringleader-dev/ringleader/exact"
)

// stateHash holds the hashes of a state's words, from which the state's digest is made.
type stateHash struct{ params, moments uint64 }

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
// Unlike the digest that a step compares, it covers whole tables.
func (e *Engine) Digest() ringleader.Digest {
	return e.digestForPass(false) + ringleader.Digest(e.hashTables())
}

// digestForPass is Digest for a pass over the step's shards. The second pass of a step converts
// gradients by other exponents, so its digest has those in the place of the state's own.
func (e *Engine) digestForPass(wide bool) ringleader.Digest {
	if e.kept != nil {
		return e.hashKept(wide)
	}
	e.read = stateHash{e.hashVector(e.params, 0), e.written.moments}
	if e.watchMemory {
		e.read.moments = e.hashMoments()
	}
	return e.finishDigest(e.read, wide)
}

// FullDigest returns the digest of every word of the state, which a checkpoint stores. Only the
// goroutine that trains calls FullDigest.
func (e *Engine) FullDigest() ringleader.Digest {
	if e.kept != nil {
		return e.digestKept()
	}
	e.read = e.hashState()
	return e.finishDigest(e.read, false)
}

// CheckMemory returns a *ChangedError if the last Digest or FullDigest has read another state than
// the engine wrote. It returns the error of a training.Keeper that could not read the state.
func (e *Engine) CheckMemory() error {
	if e.kept != nil {
		return e.kept.failure
	}
	if Fenced && (e.read.moments != e.written.moments || e.watchMemory && e.read.params != e.written.params) {
		return &ChangedError{e.step}
	}
	return nil
}

// recordUpdate sets written to the hashes that an update took of the words it wrote (waits). The
// caller holds mu.
func (e *Engine) recordUpdate() {
	device.Download(e.lanes[0].ops, e.hashSumsHost, e.hashSums)
	e.written = stateHash{}
	for i := 0; i < len(e.hashSumsHost); i += 2 {
		e.written.params += e.hashSumsHost[i]
		e.written.moments += e.hashSumsHost[i+1]
	}
}

func (e *Engine) hashState() stateHash {
	return stateHash{e.hashVector(e.params, 0), e.hashMoments()}
}

func (e *Engine) hashMoments() uint64 {
	n := uint64(e.size)
	return e.hashVector(e.m1, n) + e.hashVector(e.m2, 2*n) + e.missingHash
}

// finishDigest makes the digest of a state from the hashes of its words and the present step,
// exponents and scalars.
func (e *Engine) finishDigest(h stateHash, wide bool) ringleader.Digest {
	rest := exact.HashWords(append(e.exponents.words(wide), e.scalars.Words()...), uint64(3*e.size))
	return exact.FinishDigest(h.params+h.moments+rest, e.step, e.digest)
}
