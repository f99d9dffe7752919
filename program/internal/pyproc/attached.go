package pyproc

import (
	"encoding/binary"
	"fmt"
	"io"
	"unsafe"
)

// Rows and encoded values are too large for JSON. They travel before their message as raw bytes:
// each part has the length 0, and then 8 bytes with its true length.

// Attachments is embedded in the requests and answers that have such parts. Python has them in the
// field "attached".
type Attachments struct {
	Parts []string `json:"-"`
}

// FirstPart returns the first part. Without parts, it returns "".
func (a Attachments) FirstPart() string {
	if len(a.Parts) == 0 {
		return ""
	}
	return a.Parts[0]
}

func (a Attachments) listAttached() []string { return a.Parts }

func (a *Attachments) attach(parts []string) { a.Parts = parts }

// maxAttached bounds the memory that a program can make the worker allocate for one part.
const maxAttached = 16 << 30

// sendAttached sends the parts of a request, if it has any.
func (p *Process) sendAttached(request Request) error {
	r, ok := request.(interface{ listAttached() []string })
	if !ok {
		return nil
	}
	for _, part := range r.listAttached() { // Flush returns the first error
		_, _ = p.outgoing.Write(binary.LittleEndian.AppendUint64(make([]byte, 4), uint64(len(part))))
		_, _ = p.outgoing.Write(unsafe.Slice(unsafe.StringData(part), len(part)))
	}
	return p.outgoing.Flush()
}

// receiveAttached reads a part after its length of 0.
func (p *Process) receiveAttached() error {
	var head [8]byte
	if _, err := io.ReadFull(p.incoming, head[:]); err != nil {
		return err
	}
	length := binary.LittleEndian.Uint64(head[:])
	if length > maxAttached {
		return fmt.Errorf("the program sends %d bytes of a shard; want at most %d: lower what.examples_per_shard", length, maxAttached)
	}
	part := make([]byte, length)
	_, err := io.ReadFull(p.incoming, part)
	p.call.attached = append(p.call.attached, unsafe.String(unsafe.SliceData(part), len(part)))
	return err
}
