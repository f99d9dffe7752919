// Package parts keeps the list of a stream's parts: those of a job, and those that its ancestors
// have trained. It needs no Python. program/DESIGN.md has the reasons.
package parts

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/object"
	"github.com/ringleader-dev/ringleader/job"
)

// Record is what the opening of a job has found out about its stream. It lies in the job's store.
type Record struct {
	Version int    `json:"version"`
	Parts   []Part `json:"parts"` // of the job, in their order
	// Trained has the other parts of which an ancestor has trained examples.
	Trained []Part `json:"trained,omitempty"`
	Folder  string `json:"folder"` // see Listing
	Time    int64  `json:"time"`   // of the opening, in nanoseconds since 1970

	// Digest, Sample and Sampled are those of the first opening, also after a part was repaired.
	Digest  string   `json:"digest"`  // of the parts
	Sample  string   `json:"sample"`  // what.program.data_sample
	Sampled []Sample `json:"sampled"` // the first examples of some parts

	// Form has the type of each column, in a stream of columns.
	Form map[string]string `json:"form,omitempty"`
	// Start has the first position of each shard; nil: the beginning.
	Start []checkpoints.Position `json:"start,omitempty"`
	// Follows is the digest of the state whose positions Start replaces in a fork; empty: none.
	Follows string `json:"follows,omitempty"`
	// Statistics says that the job trains running statistics. Only a batch shows that, and a fork
	// without new examples has none.
	Statistics bool `json:"statistics,omitempty"`
	Apart      bool `json:"apart,omitempty"` // dataset runs in a process of its own
}

// Part is a part of a stream.
type Part struct {
	Name string `json:"name"`
	Size int64  `json:"size"` // of its files, or NoFile
	// What was trained of the part before the job began: whole passes, and passes that were begun.
	Passes int64     `json:"passes,omitempty"`
	Begun  []Reading `json:"begun,omitempty"`

	// Records of version 0.6 lack these fields.
	Inside string `json:"inside,omitempty"` // see Listing
	Probe  Probe  `json:"probe,omitzero"`   // zero unless a job has sampled the part
}

// Probe is a Sample that stays with its part from fork to fork.
type Probe struct {
	Seed int    `json:"seed"` // of the random numbers with which it was read
	Hash string `json:"hash"`
}

// NoFile is the size of a part that names no file of this machine.
const NoFile = -1

// IsTouched tells whether any example of the part was trained.
func (p Part) IsTouched() bool { return p.Passes > 0 || len(p.Begun) > 0 }

// Reading is a pass over a part that a job has begun. It has all that decides which examples are
// left.
type Reading struct {
	Order  Order  `json:"options"`
	Digest string `json:"digest"` // of that job's parts
	Part   int    `json:"part"`   // the place among them
	Pass   int64  `json:"pass"`
	Offset int64  `json:"offset"`
	Hash   int64  `json:"hash"`
}

// Sample is a hash of the first examples of a part.
type Sample struct {
	Part  int    `json:"part"`
	First string `json:"first"` // is in the job's digest
	Now   string `json:"now"`   // differs after a repair
}

// Version is that of the records which this program writes and reads.
const Version = 1

// maxBytes bounds a record, as it is stored and unpacked. A million parts have 200 MB.
const maxBytes = 1 << 30

func fileOf(of ringleader.Digest) string {
	return fmt.Sprintf("%s/%s.json.gz", checkpoints.PartsFolder, of)
}

// Pack returns the file that has the record of a job.
func (r *Record) Pack(of ringleader.Digest) (job.StoreFile, error) {
	var packed strings.Builder
	w := gzip.NewWriter(&packed)
	if err := errors.Join(json.NewEncoder(w).Encode(r), w.Close()); err != nil {
		return job.StoreFile{}, fmt.Errorf("pack the list of the stream's parts: %w", err)
	}
	return job.StoreFile{Name: fileOf(of), Content: packed.String()}, nil
}

// Create stores the record of a job, unless the store has one.
func (r *Record) Create(ctx context.Context, store checkpoints.Store, of ringleader.Digest) error {
	file, err := r.Pack(of)
	if err != nil {
		return err
	}
	err = checkpoints.WriteObject(ctx, store, file.Name, []byte(file.Content), true)
	if err != nil && !errors.Is(err, checkpoints.ErrExist) {
		return fmt.Errorf("write the list of the stream's parts: %w", err)
	}
	return nil
}

// Read returns the record of a job, or nil if the store has none.
func Read(ctx context.Context, store checkpoints.Store, of ringleader.Digest) (*Record, error) {
	packed, err := object.ReadOptional(ctx, store, fileOf(of), maxBytes)
	if errors.Is(err, checkpoints.ErrNotExist) {
		return nil, nil
	}
	var r *Record
	if err == nil {
		if r, err = decodeRecord(packed); err != nil {
			err = fmt.Errorf("%s: %w", fileOf(of), err)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("read the list of the stream's parts: %w", err)
	}
	return r, nil
}

func decodeRecord(packed []byte) (*Record, error) {
	var text []byte
	r := new(Record)
	unpacked, err := gzip.NewReader(bytes.NewReader(packed))
	if err == nil {
		text, err = io.ReadAll(io.LimitReader(unpacked, maxBytes)) // verifies the checksum
	}
	if err == nil {
		err = json.Unmarshal(text, r)
	}
	for _, s := range r.Sampled {
		if s.Part < 0 || s.Part >= len(r.Parts) {
			err = fmt.Errorf("it has no part %d", s.Part)
		}
	}
	switch {
	case r.Version > Version:
		return nil, fmt.Errorf("it has version %d, and this program reads %d", r.Version, Version)
	case err != nil:
		return nil, fmt.Errorf("%w: %w", checkpoints.ErrCorrupt, err)
	}
	return r, nil
}

// A part may be repaired until it has been read. The worker that then reads it stores its new size.
// Each part has a file of its own for that, since workers do so at the same time.

func repairOf(of ringleader.Digest, part int) string {
	return fmt.Sprintf("%s/%s-%d.size", checkpoints.PartsFolder, of, part)
}

// WriteRepair stores the size with which a job reads a part.
func WriteRepair(ctx context.Context, store checkpoints.Store, of ringleader.Digest, part int, size int64) error {
	return checkpoints.WriteObject(ctx, store, repairOf(of, part), strconv.AppendInt(nil, size, 10), false)
}

// IsRepaired tells whether WriteRepair has stored this size.
func IsRepaired(ctx context.Context, store checkpoints.Store, of ringleader.Digest, part int, size int64) (bool, error) {
	text, err := object.ReadOptional(ctx, store, repairOf(of, part), 32)
	if errors.Is(err, checkpoints.ErrNotExist) {
		return false, nil
	}
	return string(text) == strconv.FormatInt(size, 10), err
}
