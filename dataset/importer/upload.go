package importer

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/internal/contextio"
	"github.com/ringleader-dev/ringleader/internal/progress"
	"github.com/ringleader-dev/ringleader/internal/scratch"
)

// markName is the object that an upload writes first and deletes last.
const markName = "unfinished-upload.json"

// mark says which data set is being uploaded. The same command writes the same bytes, so it may
// complete the upload, even while the first one runs.
type mark struct {
	// of dataset.json, which has the hashes of all other files
	Meta  string   `json:"dataset_sha256"`
	Files []string `json:"files"`
}

// maxDocument is the size of the largest mark or dataset.json that is read, in bytes.
const maxDocument = 64 << 20

func hashText(text []byte) string { return fmt.Sprintf("%x", sha256.Sum256(text)) }

// WriteToStore copies the data set that write makes in a temporary directory into a store that is
// empty, or has only an unfinished upload of the same data set. The days of impressions that the
// directory lacks come from the data set old, which may be nil if it lacks none.
func WriteToStore(
	ctx context.Context, store checkpoints.Store, old dataset.Source, write func(dir string) (dataset.Meta, error),
) (meta dataset.Meta, err error) {
	if _, err := readMark(ctx, store); err != nil {
		return meta, err
	}
	temp, err := scratch.CreateTemp("ringleader-import-")
	if err != nil {
		return meta, err
	}
	defer func() { err = errors.Join(err, temp.Remove()) }()
	dir := filepath.Join(temp.Path, "data")
	if meta, err = write(dir); err != nil {
		return meta, err
	}
	return meta, uploadDir(ctx, store, dir, old, listShared(dir, &meta))
}

// listShared returns the files of a data set's days that its folder lacks.
func listShared(dir string, m *dataset.Meta) []dataset.StoredFile {
	files := m.ListRowHashes()
	if m.Ranking != nil && m.Ranking.Archive != nil {
		files = append(files, m.Ranking.Archive.ListFiles()...)
	}
	return slices.DeleteFunc(files, func(f dataset.StoredFile) bool {
		_, err := os.Stat(filepath.Join(dir, f.Name))
		return err == nil
	})
}

// copier is a store that can copy an object from another one by itself.
type copier interface {
	CopyFrom(ctx context.Context, from checkpoints.Store, name string, size int64) error
}

// copyShared copies a file from another data set. The bytes pass through this machine only if the
// store cannot do that itself.
func copyShared(ctx context.Context, store checkpoints.Store, old dataset.Source, f dataset.StoredFile) error {
	to, canCopy := store.(copier)
	if from, isStore := old.(checkpoints.Store); canCopy && isStore && to.CopyFrom(ctx, from, f.Name, f.Size) == nil {
		return nil
	}
	content, err := dataset.Fetch(ctx, old, f)
	if err != nil {
		return err
	}
	return checkpoints.WriteObject(ctx, store, f.Name, content, false)
}

// readMark returns the mark of a store, which is empty for an empty store. It refuses a store with
// objects that are not of that upload.
func readMark(ctx context.Context, store checkpoints.Store) (m mark, err error) {
	found, err := store.List(ctx, "")
	if err != nil {
		return m, err
	}
	text, err := checkpoints.ReadObject(ctx, store, markName, maxDocument)
	if err != nil && !errors.Is(err, checkpoints.ErrNotExist) && !errors.Is(err, checkpoints.ErrDenied) {
		return m, err
	}
	isMarked := json.Unmarshal(text, &m) == nil && m.Meta != ""
	for _, o := range found {
		isOwn := isMarked && (o.Name == markName || slices.Contains(m.Files, o.Name))
		if isOwn && o.Name == dataset.MetaName {
			if text, err = checkpoints.ReadObject(ctx, store, o.Name, maxDocument); err != nil {
				return m, err
			}
			isOwn = hashText(text) == m.Meta
		}
		if !isOwn {
			return m, fmt.Errorf("store %s has %d objects, such as %q; want an empty one", store.URL(), len(found), o.Name)
		}
	}
	return m, nil
}

// claimStore writes the mark, unless the store has it.
func (m *mark) claimStore(ctx context.Context, store checkpoints.Store) error {
	there, err := readMark(ctx, store)
	if err == nil && there.Meta == "" {
		text, _ := json.Marshal(m) // texts always have JSON
		if err := checkpoints.WriteObject(ctx, store, markName, text, true); !errors.Is(err, checkpoints.ErrExist) {
			return err
		}
		there, err = readMark(ctx, store)
	}
	if err == nil && there.Meta != m.Meta {
		return fmt.Errorf("store %s has the upload of another data set; want an empty one, or the inputs and options of that upload", store.URL())
	}
	return err
}

// copiesAtATime is the number of shared files that are copied together. Each takes a round trip.
const copiesAtATime = 16

// uploadDir copies the files of a data set into a store, and those that it shares with an old one.
// Readers look for dataset.MetaName first, so this file is copied last.
func uploadDir(ctx context.Context, store checkpoints.Store, dir string, old dataset.Source, shared []dataset.StoredFile) error {
	text, err := os.ReadFile(filepath.Join(dir, dataset.MetaName))
	if err != nil {
		return err
	}
	m, total := mark{Meta: hashText(text)}, int64(len(text))
	err = fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() || name == dataset.MetaName {
			return err
		}
		info, err := e.Info()
		if err == nil {
			m.Files, total = append(m.Files, name), total+info.Size()
		}
		return err
	})
	if err != nil {
		return err
	}
	m.Files = append(m.Files, dataset.MetaName)
	own := m.Files
	for _, f := range shared {
		m.Files = append(m.Files, f.Name)
	}
	if err := m.claimStore(ctx, store); err != nil {
		return err
	}
	copies, copying := errgroup.WithContext(ctx)
	copies.SetLimit(copiesAtATime)
	for _, f := range shared {
		copies.Go(func() error { return copyShared(copying, store, old, f) })
	}
	if err := copies.Wait(); err != nil {
		return fmt.Errorf("copy the earlier days to %s: %w", store.URL(), err)
	}
	transfer := progress.NewTransfer(ctx, "uploading", total)
	for _, name := range own {
		if err := uploadFile(ctx, store, dir, name, transfer); err != nil {
			return fmt.Errorf("upload %s to %s: %w", name, store.URL(), err)
		}
	}
	_ = store.Delete(ctx, markName) // a writer may lack this right, and readers ignore the mark
	return nil
}

func uploadFile(ctx context.Context, store checkpoints.Store, dir, name string, sent io.Writer) error {
	f, err := os.Open(filepath.Join(dir, name))
	if err != nil {
		return err
	}
	defer f.Close() // the file is only read
	h := sha256.New()
	size, err := io.Copy(h, contextio.NewReader(ctx, f))
	if err != nil {
		return err
	}
	body := struct {
		io.Reader
		io.Seeker
	}{io.TeeReader(f, sent), f}
	return store.Put(ctx, name, body, size, h.Sum(nil), false)
}
