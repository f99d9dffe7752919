// Package claim decides who may use a store.
//
// A store has a claim: a small file that names its owner. The claim outlives the coordinators'
// record of the job, and travels with a copy of the store. Workers write it, and workers and
// coordinators apply the same rules to it: see Guard.
package claim

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/ringleader-dev/ringleader/internal/object"
)

// FileName is the name of the claim in the root of a store.
const FileName = "claim.json"

// maxSize bounds the file, which has one line for each ancestor.
const maxSize = 1 << 20

// Holder is a person, and the queue in which that person's job ran.
type Holder struct {
	Owner string `json:"owner"`
	Queue string `json:"queue,omitempty"`
}

// Claim is the content of FileName. Later versions may add fields.
type Claim struct {
	Holder
	Job string `json:"job"` // id of the owner's newest job in the store
	// Ancestors are the other holders whose checkpoints the store's jobs have begun with.
	Ancestors []Holder `json:"ancestors,omitempty"`
	// Deleted are the jobs that were deleted while another one had the store, at most MaxDeleted.
	Deleted []Deleted `json:"deleted,omitempty"`
}

// MaxDeleted keeps a claim well below maxSize.
const MaxDeleted = 2000

// Deleted says which files of a store are those of a deleted job. Its times are compared
// with those that the files record.
type Deleted struct {
	Job   string    `json:"job"`
	From  time.Time `json:"from,omitzero"` // zero: the store was new
	Until time.Time `json:"until"`
	Step  int64     `json:"step"` // of its newest checkpoint; -1: unknown
	// Unlisted says that workers of an earlier version have written files that no list has.
	Unlisted bool `json:"unlisted,omitempty"`
}

// Read returns the claim of a store. The error wraps object.ErrNotExist if the store has no
// claim, and object.ErrCorrupt if the claim is damaged.
func Read(ctx context.Context, store object.Store) (Claim, error) {
	text, err := object.Read(ctx, store, FileName, maxSize)
	if err != nil {
		return Claim{}, err
	}
	var c Claim
	if err := json.Unmarshal(text, &c); err != nil || c.Job == "" {
		return Claim{}, fmt.Errorf("read %s: %w: want a JSON object with owner and job", FileName, object.ErrCorrupt)
	}
	return c, nil
}

// Write stores a claim. With ifAbsent, a claim that is there stays, and the error wraps
// object.ErrExist.
func Write(ctx context.Context, store object.Store, c Claim, ifAbsent bool) error {
	text, err := json.Marshal(c)
	if err != nil {
		return err
	}
	return object.Write(ctx, store, FileName, append(text, '\n'), ifAbsent)
}
