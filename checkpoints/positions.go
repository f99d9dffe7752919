package checkpoints

import (
	"context"
	"encoding/json"
	"fmt"
	"io"

	"github.com/ringleader-dev/ringleader/internal/littleendian"
)

// Position is how far a shard has trained a stream. The zero value is the beginning.
type Position struct {
	Pass   int64 `json:"pass"`
	Place  int64 `json:"place"`  // of the open part, in the order of the pass
	Offset int64 `json:"offset"` // examples of the part that were trained; see also EndPosition
	Hash   int64 `json:"hash"`   // of what was read of the part, to compare a second reading with
}

// EndPosition returns the position of a shard that has no examples left in a stream with some
// epochs.
func EndPosition(epochs int64) Position { return Position{Pass: epochs, Offset: -1} }

// HasEnded tells whether p is an EndPosition.
func (p Position) HasEnded() bool { return p.Offset < 0 }

// HaveEnded tells whether there are positions, and all have ended.
func HaveEnded(list []Position) bool {
	_, _, isOpen := FindPasses(list)
	return len(list) > 0 && !isOpen
}

// FindPasses returns the lowest and the highest pass of the shards that have not ended, from 0 on,
// and whether there are any.
func FindPasses(list []Position) (lowest, highest int64, isOpen bool) {
	for _, p := range list {
		if p.HasEnded() {
			continue
		}
		if !isOpen {
			lowest, isOpen = p.Pass, true
		}
		lowest, highest = min(lowest, p.Pass), max(highest, p.Pass)
	}
	return lowest, highest, isOpen
}

// PartsFolder is the folder of a store with the list of a stream's parts.
const PartsFolder = "parts"

// PlainFolder is the folder of a store that marks the jobs whose gradients must take the plain way.
const PlainFolder = "plain"

// ReadPositions reads the positions of the checkpoint in dir, or nil if it has none.
func ReadPositions(ctx context.Context, store Store, dir string, m *Manifest) ([]Position, error) {
	if !hasFile(m.Files, PositionsName) {
		return nil, nil
	}
	text, err := readListed(ctx, store, dir, m, PositionsName)
	if err != nil {
		return nil, fmt.Errorf("read positions of checkpoint: %w", err)
	}
	return Positions(text).List()
}

// Positions is a list with the Position of each shard, as JSON. As a text it cannot change, and
// keeps Scalars comparable.
type Positions string

// PackPositions returns the text of a list.
func PackPositions(list []Position) Positions {
	text, _ := json.Marshal(list) // integers have no errors
	return Positions(text)
}

// List returns the positions by shard, or nil if there are none.
func (p Positions) List() (list []Position, err error) {
	if p == "" {
		return nil, nil
	}
	if err := json.Unmarshal([]byte(p), &list); err != nil {
		return nil, fmt.Errorf("decode positions: %w", err)
	}
	return list, nil
}

// wordsOf returns a text as words of the digest.
func wordsOf(text string) []uint32 {
	words := make([]uint32, (len(text)+3)/4)
	copy(littleendian.Bytes(words), text)
	return words
}

// readScalar reads a file with a text of Scalars.
func readScalar[T ~string](r io.Reader, to *T) error {
	text, err := io.ReadAll(r)
	*to = T(text)
	return err
}
