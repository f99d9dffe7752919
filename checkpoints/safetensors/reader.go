package safetensors

import (
	"fmt"
	"io"
)

// Reader reads a file from a stream, one tensor after the other.
type Reader struct {
	r        io.Reader
	metadata map[string]string
	entries  []Entry
	start    int64
	next     int
}

// NewReader reads and checks the header of a file of size bytes. Errors about its content wrap
// ErrFormat.
func NewReader(r io.Reader, size int64) (*Reader, error) {
	var length [8]byte
	if size < 8 {
		return nil, formatError("%d bytes", size)
	}
	if err := readFull(r, length[:]); err != nil {
		return nil, fmt.Errorf("read header's length: %w", err)
	}
	n := little.Uint64(length[:])
	if n > maxHeader || int64(n) > size-8 {
		return nil, formatError("header of %d bytes in a file of %d; the format allows %d", n, size, maxHeader)
	}
	header := make([]byte, n)
	if err := readFull(r, header); err != nil {
		return nil, fmt.Errorf("read header: %w", err)
	}
	start := 8 + int64(n)
	metadata, entries, err := parseHeader(header, size-start)
	if err != nil {
		return nil, fmt.Errorf("parse header: %w", err)
	}
	return &Reader{r: r, metadata: metadata, entries: entries, start: start}, nil
}

// readFull fills p. The early end of the stream is a format error, since the caller knows the size
// of the file.
func readFull(r io.Reader, p []byte) error {
	_, err := io.ReadFull(r, p)
	// Not errors.Is: a broken connection reports a wrapped io.ErrUnexpectedEOF, which is no error
	// of the file.
	if err == io.EOF || err == io.ErrUnexpectedEOF {
		return formatError("the file ends early")
	}
	return err
}

// Metadata returns the metadata of the header, or nil if there is none.
func (r *Reader) Metadata() map[string]string { return r.metadata }

// Entries returns the tensors in the order of their bytes.
func (r *Reader) Entries() []Entry { return r.entries }

// DataOffset returns the offset in the file at which the data begins.
func (r *Reader) DataOffset() int64 { return r.start }

// Read reads the next tensor, in the order of Entries, into x, which must have the same type and
// length.
func (r *Reader) Read(x Data) error {
	e, err := r.nextEntry()
	if err != nil {
		return err
	}
	if x.Type() != e.Type || x.Len() != e.Len() {
		return fmt.Errorf("read tensor %q: %d of %s into %d of %s", e.Name, e.Len(), e.Type, x.Len(), x.Type())
	}
	if err := readFull(r.r, x.bytes()); err != nil {
		return fmt.Errorf("read tensor %q: %w", e.Name, err)
	}
	r.next++
	return nil
}

// ReadChunks reads the next tensor, which must be F32, chunk by chunk into buffer, and calls use
// with each chunk. buffer may be empty only if the tensor is.
func (r *Reader) ReadChunks(buffer Float32s, use func(chunk Float32s)) error {
	e, err := r.nextEntry()
	if err != nil {
		return err
	}
	if e.Type != F32 || len(buffer) == 0 && e.Len() > 0 {
		return fmt.Errorf("read tensor %q: %d of %s in chunks of %d of %s", e.Name, e.Len(), e.Type, len(buffer), F32)
	}
	for rest := e.Len(); rest > 0; rest -= len(buffer) {
		chunk := buffer[:min(rest, len(buffer))]
		if err := readFull(r.r, chunk.bytes()); err != nil {
			return fmt.Errorf("read tensor %q: %w", e.Name, err)
		}
		use(chunk)
	}
	r.next++
	return nil
}

// Copy writes the bytes of the next tensor to w.
func (r *Reader) Copy(w io.Writer) error {
	e, err := r.nextEntry()
	if err != nil {
		return err
	}
	if _, err = io.CopyN(w, r.r, e.End-e.Begin); err == io.EOF { // not errors.Is: see readFull
		err = formatError("the file ends early")
	}
	if err != nil {
		return fmt.Errorf("read tensor %q: %w", e.Name, err)
	}
	r.next++
	return nil
}

func (r *Reader) nextEntry() (Entry, error) {
	if r.next == len(r.entries) {
		return Entry{}, fmt.Errorf("read tensor %d: the file has %d", r.next+1, len(r.entries))
	}
	return r.entries[r.next], nil
}
