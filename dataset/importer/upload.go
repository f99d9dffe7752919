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
// empty, or has only an unfinished upload of the same data set.
func WriteToStore(ctx context.Context, store checkpoints.Store, write func(dir string) (dataset.Meta, error)) (meta dataset.Meta, err error) {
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
	return meta, uploadDir(ctx, store, dir)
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

// uploadDir copies the files of a data set into a store. Readers look for dataset.MetaName first,
// so this file is copied last.
func uploadDir(ctx context.Context, store checkpoints.Store, dir string) error {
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
	if err := m.claimStore(ctx, store); err != nil {
		return err
	}
	transfer := progress.NewTransfer(ctx, "uploading", total)
	for _, name := range m.Files {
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
