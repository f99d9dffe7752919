package dataset

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/ringleader-dev/ringleader/internal/strictjson"
)

// metaV1 is dataset.json of version 1. Its users are in the order of their ids.
type metaV1 struct {
	Version   int      `json:"version"`
	Name      string   `json:"name"`
	Digest    string   `json:"digest"`
	Users     int      `json:"users"`
	Items     int      `json:"items"`
	Actions   int64    `json:"actions"`
	FirstMS   int64    `json:"first_ms"`
	LastMS    int64    `json:"last_ms"`
	CutMS     int64    `json:"cut_ms"`
	EvalDays  float64  `json:"eval_days"`
	Holdout   float64  `json:"holdout"`
	Types     []string `json:"actions_vocabulary"`
	Positive  []bool   `json:"positive"`
	Surfaces  []string `json:"surfaces_vocabulary"`
	Durations bool     `json:"durations"`
	VectorDim int      `json:"vector_dim"`
	Vectors   string   `json:"vectors"`
	Files     []fileV1 `json:"files"`
	Source    []string `json:"source"`
}

type fileV1 struct {
	Name   string `json:"name"`
	Size   int64  `json:"size"`
	SHA256 string `json:"sha256"`
}

// readMetaV1 reads dataset.json of version 1 and checks its digest. It returns the fields of the
// present version that version 1 has, too.
func readMetaV1(ctx context.Context, src Source) (*Meta, error) {
	text, err := readMetaText(ctx, src)
	if err != nil {
		return nil, err
	}
	if v, err := versionOf(text); err != nil || v != 1 {
		return nil, errors.Join(err, fmt.Errorf("%s has version %d: only version 1 needs an upgrade", MetaName, v))
	}
	var m metaV1
	if err := strictjson.Decode(bytes.NewReader(text), &m); err != nil {
		return nil, fmt.Errorf("parse %s: %w", MetaName, err)
	}
	content := m
	content.Digest, content.Name, content.Source = "", "", nil
	text, err = json.Marshal(content)
	if err != nil {
		return nil, fmt.Errorf("compute digest: %w", err)
	}
	if sum := sha256.Sum256(text); hex.EncodeToString(sum[:]) != m.Digest {
		return nil, fmt.Errorf("check %s: digest %q: want %x; the document has changed since it was written",
			MetaName, m.Digest, sum)
	}
	old := &Meta{
		Name: m.Name, Former: m.Digest, Items: m.Items, Actions: m.Actions, CutMS: m.CutMS, EvalDays: m.EvalDays,
		Holdout: m.Holdout, Types: m.Types, Positive: m.Positive, Surfaces: m.Surfaces, Durations: m.Durations,
		Vectors: m.Vectors, Source: m.Source,
	}
	for _, f := range m.Files {
		old.Files = append(old.Files, File{Name: f.Name, Size: f.Size, SHA256: f.SHA256})
	}
	return old, nil
}

// Upgrade writes a data set of version 1 to an empty folder in the present version. The item
// vectors, the cut and the held-out users stay, so that models that were trained on the old data
// set fit the new one. scratch is a folder for temporary files.
func Upgrade(ctx context.Context, src Source, dir, scratch string) (Meta, error) {
	old, err := readMetaV1(ctx, src)
	if err != nil {
		return Meta{}, fmt.Errorf("upgrade data set %s: %w", src.URL(), err)
	}
	w, err := NewWriter(dir, *old)
	if err != nil {
		return Meta{}, err
	}
	for _, copyPart := range []func(context.Context, Source, *Meta, string) error{w.copyItemsV1, w.copyUsersV1} {
		if err := copyPart(ctx, src, old, scratch); err != nil {
			return Meta{}, errors.Join(fmt.Errorf("upgrade data set %s: %w", src.URL(), err), w.Abort())
		}
	}
	return w.Close(ctx)
}

// copyItemsV1 copies the items and their vectors.
func (w *Writer) copyItemsV1(ctx context.Context, src Source, old *Meta, scratch string) error {
	t, err := readTexts(ctx, src, old.findFile(ItemsName))
	if err != nil {
		return err
	}
	for i := range t.count() {
		if err := w.Item(t.item(i)); err != nil {
			return err
		}
	}
	vectors := old.findFile(VectorsName)
	return withMatrix(ctx, src, vectors, scratch, func(v Vectors) error { return w.Vectors(v, old.Vectors) })
}

// userV1 is the place of a user in the new data set and in the old files.
type userV1 struct {
	hash      uint64 // Meta.HashUser
	file, row int
}

// copyUsersV1 copies the users in the order of the new data set. The decoded files are mapped, and
// may be larger than the memory.
func (w *Writer) copyUsersV1(ctx context.Context, src Source, old *Meta, scratch string) (err error) {
	format := w.meta
	format.Version = 1
	var files []*sequences
	defer func() {
		for _, s := range files {
			err = errors.Join(err, s.mapping.close())
		}
	}()
	var users []userV1
	for _, f := range old.sequenceFiles() {
		s, err := openSequences(ctx, src, f, &format, scratch, fmt.Sprintf("%d%s", len(files), flatSuffix))
		if err != nil {
			return err
		}
		for row := range s.hash {
			users = append(users, userV1{w.meta.HashUser(s.userID(row)), len(files), row})
		}
		files = append(files, s)
	}
	slices.SortFunc(users, func(a, b userV1) int {
		return cmp.Or(cmp.Compare(a.hash, b.hash), cmp.Compare(a.file, b.file), cmp.Compare(a.row, b.row))
	})
	for _, u := range users {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := w.User(files[u.file].user(u.row)); err != nil {
			return err
		}
	}
	return nil
}
