package state

import (
	"cmp"
	"iter"
	"slices"
	"sort"
)

// table is a sorted map that never changes. with and without return a changed copy, which shares
// most of its memory with the original. The entries lie in chunks, so that a change copies one
// chunk and the list of chunks. The zero value is an empty table.
type table[K cmp.Ordered, V any] struct {
	chunks [][]entry[K, V] // sorted by key; no chunk is empty
	length int
}

type entry[K cmp.Ordered, V any] struct {
	key   K
	value V
}

const maxChunk = 64

// find returns the chunk and the place in it where the key is or belongs.
func (t table[K, V]) find(key K) (chunk, at int, found bool) {
	// sort.Search compares once in a step, slices.BinarySearchFunc with cmp.Compare up to four
	// times.
	chunk = sort.Search(len(t.chunks), func(i int) bool { return t.chunks[i][0].key > key }) - 1
	if chunk < 0 {
		return 0, 0, false
	}
	c := t.chunks[chunk]
	at = sort.Search(len(c), func(i int) bool { return c[i].key >= key })
	return chunk, at, at < len(c) && c[at].key == key
}

func (t table[K, V]) get(key K) (value V, found bool) {
	chunk, at, found := t.find(key)
	if !found {
		return value, false
	}
	return t.chunks[chunk][at].value, true
}

func (t table[K, V]) with(key K, value V) table[K, V] { return t.withAll(entry[K, V]{key, value}) }

// withAll sets several entries. Keys that follow one another in a chunk share its copy.
func (t table[K, V]) withAll(entries ...entry[K, V]) table[K, V] {
	t.chunks = slices.Clone(t.chunks)
	copied := -1 // the chunk that no other table has
	for _, e := range entries {
		if t.length == 0 {
			t = table[K, V]{[][]entry[K, V]{{e}}, 1}
			continue
		}
		chunk, at, found := t.find(e.key)
		c := t.chunks[chunk]
		if chunk != copied {
			c, copied = append(make([]entry[K, V], 0, len(c)+min(len(entries), maxChunk)), c...), chunk
		}
		if found {
			c[at] = e
		} else {
			c = slices.Insert(c, at, e)
			t.length++
		}
		t.chunks[chunk] = c
		if half := len(c) / 2; len(c) > maxChunk {
			t.chunks = slices.Replace(t.chunks, chunk, chunk+1, c[:half:half], c[half:])
		}
	}
	return t
}

func (t table[K, V]) without(key K) table[K, V] {
	chunk, at, found := t.find(key)
	if !found {
		return t
	}
	changed := slices.Concat(t.chunks[chunk][:at], t.chunks[chunk][at+1:])
	if len(changed) == 0 {
		return t.replaceChunks(chunk, 1, t.length-1)
	}
	if next := chunk + 1; next < len(t.chunks) && len(changed)+len(t.chunks[next]) <= maxChunk/2 {
		return t.replaceChunks(chunk, 2, t.length-1, append(changed, t.chunks[next]...))
	}
	return t.replaceChunks(chunk, 1, t.length-1, changed)
}

// replaceChunks returns a table of this length in which the given chunks replace n chunks.
func (t table[K, V]) replaceChunks(at, n, length int, by ...[]entry[K, V]) table[K, V] {
	return table[K, V]{slices.Concat(t.chunks[:at], by, t.chunks[at+n:]), length}
}

// backward iterates over the values in the opposite order of their keys.
func (t table[K, V]) backward() iter.Seq[V] {
	return func(yield func(V) bool) {
		for _, chunk := range slices.Backward(t.chunks) {
			for _, e := range slices.Backward(chunk) {
				if !yield(e.value) {
					return
				}
			}
		}
	}
}

// values iterates over the values in the order of their keys.
func (t table[K, V]) values() iter.Seq[V] {
	return func(yield func(V) bool) {
		for _, chunk := range t.chunks {
			for _, e := range chunk {
				if !yield(e.value) {
					return
				}
			}
		}
	}
}

// from iterates over the entries from a key on, in the order of their keys.
func (t table[K, V]) from(key K) iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		first, at, _ := t.find(key)
		for _, chunk := range t.chunks[first:] {
			for _, e := range chunk[at:] {
				if !yield(e.key, e.value) {
					return
				}
			}
			at = 0
		}
	}
}

// cursor finds keys of a table in increasing order, without a search.
type cursor[K cmp.Ordered, V any] struct {
	chunks [][]entry[K, V] // from the one that may have the next key
	at     int
}

// advanceTo returns the value of a key, or nil. The key must be higher than the one before.
func (c *cursor[K, V]) advanceTo(key K) *V {
	for ; len(c.chunks) > 0; c.chunks, c.at = c.chunks[1:], 0 {
		for ; c.at < len(c.chunks[0]); c.at++ {
			if e := &c.chunks[0][c.at]; e.key == key {
				c.at++
				return &e.value
			} else if e.key > key {
				return nil
			}
		}
	}
	return nil
}

// equalTables reports whether two tables have the same entries.
func equalTables[K cmp.Ordered, V comparable](a, b table[K, V]) bool {
	return slices.Equal(slices.Concat(a.chunks...), slices.Concat(b.chunks...))
}
