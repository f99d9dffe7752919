// Package outputs keeps the files that a program's evaluate writes, in the store of its job.
//
// Each output is one object in the folder Dir, which a later output of the same name replaces. A
// store shows a whole object or none, so a writer that dies leaves no part of a file.
package outputs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader/checkpoints/runstore/written"
	"github.com/ringleader-dev/ringleader/internal/object"
)

// Dir is the folder of the outputs in a store, and in a project.
const Dir = "outputs"

// The limits of all outputs of a job.
const (
	MaxFiles = 1000
	MaxBytes = 1 << 30
)

// NameRule says which names IsName accepts.
const NameRule = "a relative path of at most 255 bytes in UTF-8, without control characters and backslashes"

// File describes an output.
type File struct {
	Name     string    `json:"name"` // with slashes
	Size     int64     `json:"size"`
	Modified time.Time `json:"modified"`          // when it was stored
	Warning  string    `json:"warning,omitempty"` // see ListOfRun
	// IsOfOtherRun says that ListOfRun has found the mark of a different run on the file.
	IsOfOtherRun bool `json:"-"`
}

// IsName reports whether an output may have this name.
func IsName(name string) bool {
	return object.CheckName(name) == nil && object.CheckName(nameObject(name)) == nil
}

var escaper = strings.NewReplacer("%", "%25", "/", "%2F")

// nameObject returns the name of an output in the store. The files of a job lie exactly one folder
// deep, and a folder with a claim.json is another store. So it escapes both, as a URL would.
func nameObject(name string) string {
	if name == "claim.json" {
		return Dir + "/claim%2Ejson"
	}
	return Dir + "/" + escaper.Replace(name)
}

// List returns the outputs in a store, sorted by name. The list is not nil.
func List[I ~object.Info](ctx context.Context, store object.Lister[I]) ([]File, error) {
	objects, err := store.List(ctx, Dir+"/")
	if err != nil {
		return nil, err
	}
	files := []File{}
	for _, info := range objects {
		o := object.Info(info)
		name, err := url.PathUnescape(strings.TrimPrefix(o.Name, Dir+"/"))
		if err == nil && IsName(name) && nameObject(name) == o.Name { // else it is no output
			files = append(files, File{Name: name, Size: o.Size, Modified: o.Modified.UTC()})
		}
	}
	slices.SortFunc(files, func(a, b File) int { return cmp.Compare(a.Name, b.Name) })
	return files, nil
}

// Open reads an output. The error for a name that no output can have is object.ErrNotExist.
func Open(ctx context.Context, store object.Store, name string) (io.ReadCloser, error) {
	if !IsName(name) {
		return nil, fmt.Errorf("open output %.100q: %w", name, object.ErrNotExist)
	}
	return store.Open(ctx, nameObject(name))
}

// Put stores an output, or replaces the one of this name. Trim then restores the limits.
func Put(ctx context.Context, store object.Store, name string, body io.ReadSeeker, size int64) error {
	if !IsName(name) {
		return fmt.Errorf("put output %.100q: %w: want %s", name, object.ErrDenied, NameRule)
	}
	return store.Put(ctx, nameObject(name), body, size, nil, false)
}

// Sweep removes what dead writers have left. No other writer of outputs may be at work.
func Sweep(ctx context.Context, store object.Store) {
	if s, ok := store.(object.Sweeper); ok {
		// S3 needs a further permission for this, and readers see no unfinished file.
		_, _ = s.Sweep(ctx, Dir+"/", time.Now())
	}
}

// Origins tells the outputs that jobs have written from the files that people have put beside them.
type Origins struct {
	own, others []File
	// An earlier version, which listed no files, has trained in the store.
	hasEarlierVersion bool
}

// ReadOrigins reads the lists of a store. A worker that may not list the store knows of no file,
// and after damage to a list no file is surely a job's.
func ReadOrigins[I ~object.Info](ctx context.Context, store object.Lister[I]) (o Origins, _ error) {
	files, err := List(ctx, store)
	if errors.Is(err, object.ErrDenied) || len(files) == 0 && err == nil {
		return o, nil
	} else if err != nil {
		return o, err
	}
	lists, err := written.Read(ctx, store)
	if errors.Is(err, object.ErrCorrupt) {
		return Origins{others: files}, nil
	} else if err != nil {
		return o, err
	}
	if lists.IsEmpty() { // no worker is writing, but a Go program that keeps outputs by itself
		return Origins{own: files}, nil
	}
	for _, f := range files {
		if lists.Writers(nameObject(f.Name), f.Size) != nil {
			o.own = append(o.own, f)
		} else {
			o.others = append(o.others, f)
		}
	}
	if o.others == nil {
		return o, nil
	}
	curves, err := store.List(ctx, written.CurvesDir+"/")
	o.hasEarlierVersion = slices.ContainsFunc(curves, func(info I) bool {
		f := object.Info(info)
		return written.IsCurve(f.Name) && lists.Writers(f.Name, f.Size) == nil
	})
	return o, err
}

// MayReplace reports whether an output of this name would replace no file of a person. A run that
// an earlier version has begun goes on replacing its outputs.
func (o Origins) MayReplace(name string) bool {
	return o.hasEarlierVersion || !slices.ContainsFunc(o.others, func(f File) bool { return f.Name == name })
}

// Trim removes the oldest outputs that jobs have written until the others are within the limits,
// and returns their names. It keeps those that isNew accepts. Outputs without a recorded order go
// first, and only among them do the times of the files decide.
func Trim[I ~object.Info](ctx context.Context, store object.Lister[I], isNew func(name string) bool) (removed []string, _ error) {
	files, err := List(ctx, store)
	if err != nil || len(files) <= MaxFiles && TotalSize(files) <= MaxBytes {
		return nil, err
	}
	origins, err := ReadOrigins(ctx, store)
	if err != nil {
		return nil, err
	}
	recorded, err := readMarks(ctx, store)
	if errors.Is(err, object.ErrUnavailable) {
		return nil, err
	}
	files = origins.own
	count, size := len(files), TotalSize(files)
	slices.SortStableFunc(files, func(a, b File) int {
		x, y := recorded.Files[a.Name].Serial, recorded.Files[b.Name].Serial
		if x == 0 && y == 0 {
			return a.Modified.Compare(b.Modified)
		}
		return cmp.Compare(x, y)
	})
	for _, f := range files {
		if count <= MaxFiles && size <= MaxBytes {
			break
		}
		if isNew(f.Name) {
			continue
		}
		if err := store.Delete(ctx, nameObject(f.Name)); err != nil {
			return removed, err
		}
		count, size, removed = count-1, size-f.Size, append(removed, f.Name)
	}
	return removed, nil
}

// TotalSize returns the bytes of all files.
func TotalSize(files []File) (size int64) {
	for _, f := range files {
		size += f.Size
	}
	return size
}
