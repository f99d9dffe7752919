package allreduce

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strings"

	"github.com/ringleader-dev/ringleader"
)

// ErrPlanned is the cause of a planned end: all members agreed to end the group, and no member
// failed.
var ErrPlanned = errors.New("left as planned")

// Fault describes why a group ended.
type Fault struct {
	Culprit    ringleader.Rank // the rank that failed, if HasCulprit is true
	HasCulprit bool
	// Hung means that the culprit stopped making progress. Its connections may still be open.
	Hung bool
	// Diverged lists the ranks whose state differs from the state of the majority. They must not
	// send their state to other members.
	Diverged []ringleader.Rank
	How      string // how the fault was detected, for example "heartbeat stopped for 2s"
	Err      error  // the underlying error; may be nil
	// Relayed means that another member detected the fault, and a neighbour passed it on.
	Relayed bool
}

// Error returns the culprit, how the fault was detected, and the underlying error.
func (f *Fault) Error() string {
	if f.HasCulprit {
		return fmt.Sprintf("rank %d: %s", f.Culprit, f.describeFault())
	}
	return f.describeFault()
}

// Unwrap returns Err.
func (f *Fault) Unwrap() error { return f.Err }

func (f *Fault) describeFault() string {
	if f.Err == nil || f.How == HowCut {
		return f.How
	}
	return f.How + ": " + f.Err.Error()
}

// asFault returns the *Fault in err, or wraps err in a Fault without a culprit.
func asFault(err error) *Fault {
	var f *Fault
	if errors.As(err, &f) {
		return f
	}
	return &Fault{How: "group was closed", Err: err}
}

// Kinds of an encoded cause.
const (
	causePlanned = iota
	causeNoCulprit
	causeCulprit
	causeHung     // the culprit is hung
	causeDiverged // a culprit, then the number of diverged ranks as one byte, then these ranks
)

// Limits of an encoded cause.
const (
	maxCause    = 1 << 10 // bytes of text
	maxDiverged = 255
)

// MarshalCause encodes the cause that a link sends to its peer when it closes, in at most about 2
// KiB. The encoding contains the original culprit, so that members that end because of a fault
// elsewhere are not blamed.
func MarshalCause(cause error) []byte {
	if cause == nil || errors.Is(cause, ErrPlanned) {
		return []byte{causePlanned}
	}
	f := asFault(cause)
	b := []byte{causeNoCulprit}
	doubted := f.Diverged[:min(len(f.Diverged), maxDiverged)]
	switch {
	case f.HasCulprit && len(doubted) > 0:
		b[0] = causeDiverged
	case f.HasCulprit && f.Hung:
		b[0] = causeHung
	case f.HasCulprit:
		b[0] = causeCulprit
	}
	b = binary.LittleEndian.AppendUint32(b, uint32(f.Culprit))
	if b[0] == causeDiverged {
		b = append(b, byte(len(doubted)))
		for _, r := range doubted {
			b = binary.LittleEndian.AppendUint32(b, uint32(r))
		}
	}
	text := f.describeFault()
	return append(b, text[:min(len(text), maxCause)]...)
}

// UnmarshalCause decodes a cause. It returns ErrPlanned or a *Fault.
func UnmarshalCause(b []byte) error {
	switch {
	case len(b) == 1 && b[0] == causePlanned:
		return ErrPlanned
	case len(b) >= 5 && b[0] >= causeNoCulprit && b[0] <= causeDiverged:
		f := &Fault{
			Culprit: ringleader.Rank(binary.LittleEndian.Uint32(b[1:])), HasCulprit: b[0] != causeNoCulprit,
			Hung: b[0] == causeHung, Relayed: true,
		}
		if text, ok := f.parseDiverged(b[0], b[5:]); ok && len(text) <= maxCause {
			f.How = strings.ToValidUTF8(string(text), "?")
			return f
		}
	}
	return &Fault{How: fmt.Sprintf("peer closed the link with a malformed cause of %d bytes", len(b))}
}

// parseDiverged reads the diverged ranks that precede the text, if the cause has this kind, and
// returns the text.
func (f *Fault) parseDiverged(kind byte, b []byte) (text []byte, ok bool) {
	if kind != causeDiverged {
		return b, true
	}
	if len(b) < 1 || len(b) < 1+4*int(b[0]) {
		return nil, false
	}
	n := int(b[0])
	for i := range n {
		f.Diverged = append(f.Diverged, ringleader.Rank(binary.LittleEndian.Uint32(b[1+4*i:])))
	}
	return b[1+4*n:], true
}
