package serving

import (
	"bufio"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/safetensors"
)

// storeFile stores what write writes in the directory of the generation.
func (x *export) storeFile(ctx context.Context, name string, write func(io.Writer) error) (checkpoints.FileInfo, error) {
	info, err := putSpooled(ctx, x.Out, x.Scratch, x.id.Generation()+"/"+name, write)
	info.Name = name
	return info, err
}

// putSpooled stores what write writes. The store needs size and hash in advance, so the content
// goes to a temporary file in scratch first. An error of write is returned as it is.
func putSpooled(
	ctx context.Context, store checkpoints.Store, scratch, name string, write func(io.Writer) error,
) (info checkpoints.FileInfo, err error) {
	f, err := os.CreateTemp(scratch, "ringleader-spool-")
	if err != nil {
		return info, fmt.Errorf("spool: %w", err)
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	// Without a name, the file disappears with the process.
	if err := os.Remove(f.Name()); err != nil {
		return info, fmt.Errorf("spool: %w", err)
	}
	hash := sha256.New()
	w := bufio.NewWriterSize(io.MultiWriter(f, hash), 1<<18)
	err = write(w)
	// The buffer keeps its first failure, which may be the reason for err.
	if err := w.Flush(); err != nil {
		return info, fmt.Errorf("spool %s: %w", name, err)
	}
	if err != nil {
		return info, err
	}
	size, err := f.Seek(0, io.SeekCurrent)
	if err != nil {
		return info, fmt.Errorf("spool %s: %w", name, err)
	}
	sum := hash.Sum(nil)
	info = checkpoints.FileInfo{Name: name, Size: size, SHA256: hex.EncodeToString(sum)}
	return info, store.Put(ctx, name, io.NewSectionReader(f, 0, size), size, sum, false)
}

// writeHeader begins a file with the tensor "vectors". Its rows follow.
func (x *export) writeHeader(w io.Writer, rows int) error {
	// PyTorch's loaders need the metadata.
	header, err := safetensors.Header(map[string]string{"format": "pt"}, "vectors", safetensors.F16, rows, x.id.Dim)
	if err == nil {
		_, err = w.Write(header)
	}
	return err
}
