package checkpoints

import (
	"encoding/json"
	"fmt"
	"io"

	"github.com/ringleader-dev/ringleader/internal/littleendian"
)

// Position is how far a shard has trained a stream. The zero value is the beginning.
type Position struct {
	Pass   int64 `json:"pass"`
	Place  int64 `json:"place"`  // of the open part, in the order of the pass
	Offset int64 `json:"offset"` // examples of the part that were trained
	Hash   int64 `json:"hash"`   // of what was read of the part, to compare a second reading with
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

// words returns the text as words of the digest.
func (p Positions) words() []uint32 {
	words := make([]uint32, (len(p)+3)/4)
	copy(littleendian.Bytes(words), p)
	return words
}

// readPositions reads the file PositionsName.
func (l *loader) readPositions(r io.Reader) error {
	text, err := io.ReadAll(r)
	l.st.Scalars.Positions = Positions(text)
	return err
}
