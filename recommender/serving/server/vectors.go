package server

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"sync"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/recommender/model"
)

const (
	cacheBytes  = 64 << 20 // of a vectorCache
	cachedBytes = 128      // of an entry, beside its vector
)

// vectorCache remembers the vectors that one model has computed for users. The key is a hash of the
// model's input, so no entry is ever outdated, and a new model or data set gets a new cache. When
// the newer half is full, it replaces the older one. A nil cache remembers nothing.
type vectorCache struct {
	mu           sync.Mutex
	newer, older map[inputKey][]float32
	bytes        int // of newer
}

type inputKey [sha256.Size]byte

// newVectorCache returns nil for a Lister, which sees each user once.
func (s *server) newVectorCache() *vectorCache {
	if s.queue == nil {
		return nil
	}
	return &vectorCache{newer: map[inputKey][]float32{}}
}

// hashInput returns the key of some actions as of a time.
func hashInput(timeMS int64, h *dataset.Sequence) inputKey {
	var text []byte
	for _, column := range []any{timeMS, h.TimeMS, h.Item, h.Action, h.Surface, h.Duration} {
		text, _ = binary.Append(text, binary.LittleEndian, column) // fails only for other types
	}
	return sha256.Sum256(text)
}

// findVector returns nil for an unknown key. Do not change the result.
func (c *vectorCache) findVector(key inputKey) []float32 {
	if c == nil {
		return nil
	}
	c.mu.Lock()
	vector, older := c.newer[key], c.older[key]
	c.mu.Unlock()
	if vector != nil || older == nil {
		return vector
	}
	c.addVector(key, older)
	return older
}

func (c *vectorCache) addVector(key inputKey, vector []float32) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	size := cachedBytes + 4*len(vector)
	if c.bytes+size > cacheBytes/2 {
		c.older = c.newer
		c.newer = map[inputKey][]float32{}
		c.bytes = 0
	}
	c.newer[key] = vector
	c.bytes += size
}

// embedHistories returns the embedding of each history, whose last window actions the towers read.
// It computes only those that the cache lacks, and each of them once.
func (w *worker) embedHistories(towers model.Towers, window int, cache *vectorCache, histories []dataset.Sequence) ([][]float32, error) {
	vectors := make([][]float32, len(histories))
	keys := make([]inputKey, len(histories))
	var missingKeys []inputKey
	var missing []dataset.Sequence
	for k, h := range histories {
		h = h.Slice(max(0, len(h.Item)-window), len(h.Item))
		keys[k] = hashInput(0, &h)
		vectors[k] = cache.findVector(keys[k])
		if vectors[k] == nil && !slices.Contains(missingKeys, keys[k]) {
			missingKeys = append(missingKeys, keys[k])
			missing = append(missing, h)
		}
	}
	if len(missing) == 0 {
		return vectors, nil
	}
	w.batch.PackHistories(missing, window)
	dim := towers.Dim()
	computed := make([]float32, len(missing)*dim)
	if err := towers.Users(&w.batch, computed); err != nil {
		return nil, err
	}
	for i, key := range missingKeys {
		vector := slices.Clone(computed[i*dim:][:dim])
		cache.addVector(key, vector)
		for k := range keys {
			if keys[k] == key {
				vectors[k] = vector
			}
		}
	}
	return vectors, nil
}
