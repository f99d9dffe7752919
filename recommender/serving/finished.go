package serving

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/ringleader-dev/ringleader/checkpoints"
)

// sumSuffix ends the name of the file with the hash of a part. The file exists when the part is
// finished.
const sumSuffix = ".sha256"

// maxPart is the largest part that is read into memory, in bytes.
const maxPart = 4 << 30

// writePartSum writes the file that marks a part as finished.
func (x *export) writePartSum(ctx context.Context, info checkpoints.FileInfo) error {
	text := fmt.Sprintf("%s  %s\n", info.SHA256, info.Name)
	return checkpoints.WriteObject(ctx, x.Out, x.id.Generation()+"/"+info.Name+sumSuffix, []byte(text), false)
}

// readFinishedPart reads a part that an earlier run of the same generation has finished. It returns
// nil if the part is missing or damaged.
func (x *export) readFinishedPart(ctx context.Context, name string) (*part, checkpoints.FileInfo, error) {
	dir := x.id.Generation() + "/"
	text, err := checkpoints.ReadObject(ctx, x.Out, dir+name+sumSuffix, 1<<10)
	if errors.Is(err, checkpoints.ErrNotExist) {
		return nil, checkpoints.FileInfo{}, nil
	}
	info := checkpoints.FileInfo{Name: name}
	var p *part
	if err == nil {
		info.SHA256, _, _ = strings.Cut(string(text), " ")
		p, info.Size, err = readVerifiedPart(ctx, x.Out, dir+name, info.SHA256, x.id.Dim)
	}
	if checkpoints.IsDamage(err) {
		x.Note(fmt.Sprintf("%s%s is computed again: %v", dir, name, err))
		return nil, checkpoints.FileInfo{}, nil
	}
	return p, info, err
}

// readVerified reads a file of at most a number of bytes, and checks its hash.
func readVerified(ctx context.Context, store checkpoints.Store, name, sum string, most int64) ([]byte, error) {
	file, err := checkpoints.ReadObject(ctx, store, name, most)
	if have := sha256.Sum256(file); err == nil && hex.EncodeToString(have[:]) != sum {
		return nil, fmt.Errorf("%s: %w: its SHA-256 is %x, want %s", name, checkpoints.ErrCorrupt, have, sum)
	}
	return file, err
}

// readVerifiedPart reads a part and checks its hash.
func readVerifiedPart(ctx context.Context, store checkpoints.Store, name, sum string, dim int) (*part, int64, error) {
	file, err := readVerified(ctx, store, name, sum, maxPart)
	if err != nil {
		return nil, 0, err
	}
	p, err := readPart(name, file, dim)
	return p, int64(len(file)), err
}

// findFinishedGeneration returns the manifest if an earlier run has finished the whole generation,
// and nil otherwise.
func (x *export) findFinishedGeneration(ctx context.Context) (*Manifest, error) {
	m, err := ReadManifest(ctx, x.Out, x.id.Generation())
	if errors.Is(err, checkpoints.ErrNotExist) || err == nil && (m.Score == nil) != (x.FitScore == nil) {
		return nil, nil
	}
	if err == nil && m.Score != nil && m.Listing != x.Data.ListingKey() {
		return nil, nil // the score knows other entry times
	}
	if err == nil {
		err = m.verifyFiles(ctx, x.Out)
	}
	if checkpoints.IsDamage(err) {
		x.Note(fmt.Sprintf("generation %s is written again: %v", x.id.Generation(), err))
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	if m.Score != nil && m.Score.Version == 1 {
		x.Note(fmt.Sprintf("generation %s is complete, and keeps version 1 of the learned score; "+
			"for version 2, use another --out, or a later data set or checkpoint", m.Generation))
	}
	x.countUsers(&x.report.Found, m.Users)
	m.ErasedUsers = x.meta.ErasedUsers() // erasing an unknown id changes no file
	return m, nil
}

// verifyFiles reads every file of a generation and compares size and hash with the manifest.
func (m *Manifest) verifyFiles(ctx context.Context, store checkpoints.Store) error {
	for _, f := range m.Files {
		name := m.Generation + "/" + f.Name
		body, err := store.Open(ctx, name)
		if err != nil {
			return err
		}
		h := sha256.New()
		size, err := io.Copy(h, body)
		if err = errors.Join(err, body.Close()); err != nil {
			return fmt.Errorf("read %s: %w", name, err)
		}
		if have := hex.EncodeToString(h.Sum(nil)); have != f.SHA256 || size != f.Size {
			return fmt.Errorf("%s: %w: %d bytes with SHA-256 %s, the manifest says %d with %s",
				name, checkpoints.ErrCorrupt, size, have, f.Size, f.SHA256)
		}
	}
	return nil
}
