package program

import (
	"encoding/binary"
	"fmt"
	"io"
	"unsafe"
)

// Rows and encoded values are too large for JSON. They travel before their message as raw bytes:
// each part has the length 0, and then 8 bytes with its true length.

// attachments is embedded in the requests and answers that have such parts.
type attachments struct{ parts []string }

func (a attachments) listAttached() []string { return a.parts }

func (a *attachments) attach(parts []string) { a.parts = parts }

func (a attachments) firstPart() string {
	if len(a.parts) == 0 {
		return ""
	}
	return a.parts[0]
}

// maxAttached bounds the memory that a program can make the worker allocate for one part.
const maxAttached = 16 << 30

// sendAttached sends the parts of a request, if it has any.
func (p *process) sendAttached(request any) error {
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
func (p *process) receiveAttached() error {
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
	p.attached = append(p.attached, unsafe.String(unsafe.SliceData(part), len(part)))
	return err
}
