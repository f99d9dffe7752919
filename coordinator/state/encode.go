package state

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// ErrCorrupt says that bytes on disk differ from the bytes that were written.
var ErrCorrupt = errors.New("checksum differs")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Encode returns a command as the log stores it: the CRC32C of the message (4 bytes,
// little-endian), then the message.
func Encode(cmd *logpb.Command) ([]byte, error) {
	out, err := proto.MarshalOptions{Deterministic: true}.MarshalAppend(make([]byte, 4), cmd)
	if err != nil {
		return nil, fmt.Errorf("encode command: %w", err)
	}
	binary.LittleEndian.PutUint32(out, crc32.Checksum(out[4:], castagnoli))
	return out, nil
}

// CheckEntry returns ErrCorrupt unless an encoded command matches its checksum.
func CheckEntry(entry []byte) error {
	if len(entry) < 4 || binary.LittleEndian.Uint32(entry) != crc32.Checksum(entry[4:], castagnoli) {
		return fmt.Errorf("decode command of %d bytes: %w", len(entry), ErrCorrupt)
	}
	return nil
}

// Decode is the inverse of Encode.
func Decode(entry []byte) (*logpb.Command, error) {
	if err := CheckEntry(entry); err != nil {
		return nil, err
	}
	cmd := new(logpb.Command)
	if err := proto.Unmarshal(entry[4:], cmd); err != nil {
		return nil, fmt.Errorf("decode command: %w", err)
	}
	return cmd, nil
}

// A snapshot consists of the magic, the length of the message (8 bytes, little-endian), the
// message, and the CRC32C of all bytes before.
const (
	magic       = "RLSNAP1\n"
	maxSnapshot = 4 << 30
)

// WriteSnapshot writes the view in the format that ReadSnapshot reads.
func (v View) WriteSnapshot(w io.Writer) error {
	body, err := v.marshalSnapshot()
	if err != nil {
		return fmt.Errorf("write snapshot: %w", err)
	}
	head := binary.LittleEndian.AppendUint64([]byte(magic), uint64(len(body)))
	sum := crc32.Update(crc32.Checksum(head, castagnoli), castagnoli, body)
	for _, b := range [][]byte{head, body, binary.LittleEndian.AppendUint32(nil, sum)} {
		if _, err := w.Write(b); err != nil {
			return fmt.Errorf("write snapshot: %w", err)
		}
	}
	return nil
}

// ReadSnapshot reads a state and checks its checksum. A job that violates an invariant has failed
// then, so that a node can always start.
func ReadSnapshot(r io.Reader) (*State, error) {
	head := make([]byte, len(magic)+8)
	if _, err := io.ReadFull(r, head); err != nil {
		return nil, fmt.Errorf("read snapshot: %w", err)
	}
	size := binary.LittleEndian.Uint64(head[len(magic):])
	if string(head[:len(magic)]) != magic || size > maxSnapshot {
		return nil, fmt.Errorf("read snapshot: %w: no header", ErrCorrupt)
	}
	// The buffer grows with the bytes that arrive, so a wrong length cannot allocate memory.
	var body bytes.Buffer
	if n, err := io.Copy(&body, io.LimitReader(r, int64(size)+4)); err != nil || n != int64(size)+4 {
		return nil, fmt.Errorf("read snapshot: %w: %d of %d bytes", errors.Join(ErrCorrupt, err), n, size+4)
	}
	msg, tail := body.Bytes()[:size], body.Bytes()[size:]
	if crc32.Update(crc32.Checksum(head, castagnoli), castagnoli, msg) != binary.LittleEndian.Uint32(tail) {
		return nil, fmt.Errorf("read snapshot: %w", ErrCorrupt)
	}
	snap := new(logpb.Snapshot)
	if err := proto.Unmarshal(msg, snap); err != nil {
		return nil, fmt.Errorf("read snapshot: %w", err)
	}
	return &State{newView(snap)}, nil
}

// Hash returns a hash of the view. Replicas of one build have equal hashes if their states are
// equal.
func (v View) Hash() (string, error) {
	body, err := v.marshalSnapshot()
	if err != nil {
		return "", fmt.Errorf("hash state: %w", err)
	}
	sum := sha256.Sum256(body)
	return hex.EncodeToString(sum[:]), nil
}

func (v View) marshalSnapshot() ([]byte, error) {
	return proto.MarshalOptions{Deterministic: true}.Marshal(&logpb.Snapshot{
		Index: v.Index, Jobs: slices.Collect(v.Jobs()), Workers: slices.Collect(v.Workers()),
		Revoked: v.revoked, Queues: slices.Collect(v.Queues()), Usage: slices.Collect(v.Usage()), CountedMs: v.countedMs,
		LogVersion: v.logVersion, Restore: v.restore, FoundingId: v.foundingID, Forgotten: v.forgotten,
		Secrets: slices.Collect(v.Secrets())})
}
