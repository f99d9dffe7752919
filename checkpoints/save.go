package checkpoints

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"path"

	"github.com/ringleader-dev/ringleader/internal/object"
)

// Write writes a whole checkpoint: it plans the files of the state, writes them into a directory
// below under ("" is the root of the store), and completes them with a manifest. It returns the
// directory. Of m, Write reads Numerics, Libraries and Volatile, and fills in the other fields.
// spec is the job's spec, canonical JSON.
func Write(ctx context.Context, store Store, under string, st *State, spec []byte, m Manifest) (string, error) {
	parts, err := Plan(st, spec)
	if err != nil {
		return "", err
	}
	m.Job, m.Step, m.State = st.Job, st.Step, st.Digest()
	dir := joinPath(under, m.Dir())
	if m.Files, err = WriteParts(ctx, store, dir, parts); err != nil {
		return "", err
	}
	_, err = WriteManifest(ctx, store, dir, &m)
	return dir, err
}

// WriteParts writes the parts into dir, one after the other, and returns their sizes and hashes.
// Several writers may write the same part at the same time: directory and name determine its
// content.
func WriteParts(ctx context.Context, store Store, dir string, parts []*Part) ([]FileInfo, error) {
	infos := make([]FileInfo, 0, len(parts))
	for _, p := range parts {
		if p.frozen != nil {
			if err := p.frozen.writeFiles(ctx, store, dir); err != nil {
				return infos, fmt.Errorf("write checkpoint: %w", err)
			}
		}
		body := &hashingReader{ReadSeeker: p.Reader(), hash: sha256.New()}
		if err := store.Put(ctx, joinPath(dir, p.Name), body, p.Size, nil, false); err != nil {
			return infos, fmt.Errorf("write checkpoint: %w", err)
		}
		infos = append(infos, FileInfo{Name: p.Name, Size: p.Size, SHA256: hex.EncodeToString(body.hash.Sum(nil))})
	}
	return infos, nil
}

// hashingReader hashes the bytes since reading last began at the start, so that a part is read once
// for both its hash and the store.
type hashingReader struct {
	io.ReadSeeker
	hash hash.Hash
}

func (h *hashingReader) Read(p []byte) (int, error) {
	n, err := h.ReadSeeker.Read(p)
	h.hash.Write(p[:n])
	return n, err
}

func (h *hashingReader) Seek(offset int64, whence int) (int64, error) {
	at, err := h.ReadSeeker.Seek(offset, whence)
	if err == nil && at != 0 {
		err = fmt.Errorf("seek part to %d: it is read from its start", at)
	}
	h.hash.Reset()
	return at, err
}

// WriteManifest completes the checkpoint in dir and returns the SHA-256 (hex) of the stored
// manifest. All parts must be in the store. An existing manifest of the same checkpoint
// (Manifest.Same) is kept. WriteManifest replaces an existing manifest that is damaged, or that
// describes the same state with another job.json (Manifest.SameState): this run has overwritten
// that job.json. Any other existing manifest is ErrExist.
func WriteManifest(ctx context.Context, store Store, dir string, m *Manifest) (string, error) {
	if path.Base(dir) != m.Dir() {
		return "", fmt.Errorf("write manifest into %q: the state belongs into %q", dir, m.Dir())
	}
	b, err := m.Encode()
	if err != nil {
		return "", err
	}
	err = WriteObject(ctx, store, joinPath(dir, ManifestName), b, true)
	if errors.Is(err, ErrExist) {
		there, thereSum, readErr := ReadManifest(ctx, store, dir)
		switch {
		case errors.Is(readErr, ErrCorrupt): // a damaged manifest is replaced
		case errors.Is(readErr, ErrDenied): // and so is an archived one
		case readErr != nil:
			return "", fmt.Errorf("write manifest: %w; reading it: %w", err, readErr)
		case there.Same(m):
			return thereSum, nil
		case !there.SameState(m):
			return "", fmt.Errorf("write manifest: %w, with other content", err)
		}
		err = WriteObject(ctx, store, joinPath(dir, ManifestName), b, false)
	}
	if err != nil {
		return "", fmt.Errorf("write manifest: %w", err)
	}
	return hexSum(b), nil
}

// maxSmall is the largest size of a manifest, an index or a job.json, which are read into memory.
const maxSmall = 64 << 20

// ReadManifest reads and checks the manifest in dir and returns it with its SHA-256 (hex).
func ReadManifest(ctx context.Context, store Store, dir string) (*Manifest, string, error) {
	b, err := ReadObject(ctx, store, joinPath(dir, ManifestName), maxSmall)
	if err != nil {
		return nil, "", fmt.Errorf("read manifest: %w", err)
	}
	m, err := DecodeManifest(b)
	if err != nil {
		return nil, "", fmt.Errorf("read %s: %w", joinPath(dir, ManifestName), err)
	}
	// A directory with another name is a copy that a user made. The name of another checkpoint is a
	// mistake.
	if base := path.Base(dir); stepDir.MatchString(base) && base != m.Dir() {
		return nil, "", fmt.Errorf("read %s: %w: the manifest belongs into %q",
			joinPath(dir, ManifestName), ErrCorrupt, m.Dir())
	}
	return m, hexSum(b), nil
}

// ReadJob reads the job's spec, canonical JSON, from a checkpoint.
func ReadJob(ctx context.Context, store Store, dir string, m *Manifest) ([]byte, error) {
	b, err := readListed(ctx, store, dir, m, JobName)
	if err != nil {
		return nil, fmt.Errorf("read job of checkpoint: %w", err)
	}
	return b, nil
}

// readListed reads a small file of a checkpoint, and compares it with the manifest.
func readListed(ctx context.Context, store Store, dir string, m *Manifest, name string) ([]byte, error) {
	f, ok := m.findFile(name)
	if !ok {
		return nil, fmt.Errorf("%w: the manifest does not list %s", ErrCorrupt, name)
	}
	b, err := ReadObject(ctx, store, joinPath(dir, name), maxSmall)
	if err == nil && hexSum(b) != f.SHA256 {
		err = wrongHash(joinPath(dir, name), f.SHA256)
	}
	return b, err
}

// ReadObject reads a whole object into memory. An object of more than most bytes is ErrCorrupt.
func ReadObject(ctx context.Context, store Store, name string, most int64) ([]byte, error) {
	return object.Read(ctx, store, name, most)
}

// WriteObject writes an object whose content is in memory; see Store.Put.
func WriteObject(ctx context.Context, store Store, name string, content []byte, ifAbsent bool) error {
	return object.Write(ctx, store, name, content, ifAbsent)
}

func wrongHash(name, want string) error {
	return fmt.Errorf("%s: %w: its SHA-256 is not %s as in the manifest", name, ErrCorrupt, want)
}
