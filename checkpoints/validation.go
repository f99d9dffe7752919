package checkpoints

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/ringleader-dev/ringleader"
)

// Record is what the validations before a state's step have found. It lacks the one of that step,
// which follows from the state.
type Record struct {
	Step   ringleader.Step `json:"step"`   // of the best one; 0: there was none
	Score  float64         `json:"score"`  // of the best one; higher is better
	Waited int64           `json:"waited"` // validations since
}

// Validations is a Record as JSON. As a text it keeps Scalars comparable, and may be empty.
type Validations string

// PackRecord returns the text of a record, whose score is finite.
func PackRecord(r Record) Validations {
	text, _ := json.Marshal(r) // finite numbers have no errors
	return Validations(text)
}

// Record returns the record, which is zero for an empty text.
func (v Validations) Record() (r Record, err error) {
	if v == "" {
		return r, nil
	}
	if err := json.Unmarshal([]byte(v), &r); err != nil {
		return r, fmt.Errorf("decode validations: %w", err)
	}
	return r, nil
}

// ReadRecord reads the record of the checkpoint in dir, which is zero if it has none.
func ReadRecord(ctx context.Context, store Store, dir string, m *Manifest) (Record, error) {
	if !hasFile(m.Files, ValidationsName) {
		return Record{}, nil
	}
	text, err := readListed(ctx, store, dir, m, ValidationsName)
	if err != nil {
		return Record{}, fmt.Errorf("read validations of checkpoint: %w", err)
	}
	return Validations(text).Record()
}
