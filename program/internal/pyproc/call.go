package pyproc

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/job/project"
)

// CallOptions are the optional parts of a call.
type CallOptions struct {
	Timeout Timeout
	// Starting lets the process wait for StartLimit, for example for the driver of a GPU. That time
	// does not count towards Timeout.
	Starting bool
	// MayIdle is how long the process may wait, if Config.Hang is shorter.
	MayIdle time.Duration
	// Validation has the Timeout and the MayIdle for a validation within the call; it may be nil.
	Validation *CallOptions
	OnSpan     func(span int) // called when a span of the gradient is complete, before the answer
	// OnComplete is OnSpan for an AddShardsRequest. A range is its first element and its length.
	OnComplete func(ranges [][2]int)
	Progress   *Progress  // shows the ends of shards; Timeout then applies to each shard
	Files      []*os.File // the further arguments of the method in Python
}

// Call sends a request, and decodes the answer unless answer is nil. An error that the program
// reports is a *Failure. After another error the caller must end the process, usually by EndAfter.
// If ctx ends first, Call kills the process.
func (p *Process) Call(ctx context.Context, request Request, answer any, o CallOptions) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	stop := context.AfterFunc(ctx, func() { p.Kill(syscall.SIGKILL) })
	p.call = callState{CallOptions: o}
	defer func() { p.call = callState{} }()
	if p.paces != nil {
		key := paceKey(request)
		p.call.Timeout = p.paces.shorten(key, o.Timeout, p.config.Hang)
		defer func() { p.paces.record(key, p.call.slowest) }()
	}
	err := p.send(request, o.Files)
	var text []byte
	var head envelope
	for err == nil {
		if text, head, err = p.receive(); err != nil || !p.takeNotice(head) {
			break
		}
	}
	switch {
	case !stop():
		return context.Cause(ctx)
	case err != nil:
		return err
	case head.Error != "" || head.Away || head.Doubted:
		return &Failure{Text: head.Error, Local: head.Local || head.Away, Away: head.Away, Retryable: head.Doubted, Objections: head.Objections}
	case answer == nil:
		return nil
	}
	if a, ok := answer.(interface{ attach([]string) }); ok {
		a.attach(p.call.attached)
	}
	return json.Unmarshal(text, answer)
}

// envelope has the fields that tell a notice and a failure from an answer.
type envelope struct {
	Span       *int     // is complete
	Complete   [][2]int // see OnComplete
	Compiling  bool
	Reading    bool // an example has arrived
	Note       string
	Warning    *project.Warning
	Written    checkpoints.Written
	Validating *bool // a validation begins or ends

	Error                string
	Local, Away, Doubted bool
	Objections           []objection.Objection
}

// takeNotice reports whether a message is one that comes before the answer, and acts on it.
func (p *Process) takeNotice(notice envelope) bool {
	c := &p.call
	if notice.Span != nil && c.OnSpan != nil {
		c.OnSpan(*notice.Span)
	}
	if notice.Complete != nil && c.OnComplete != nil {
		c.OnComplete(notice.Complete)
	}
	if notice.Compiling { // it may wait for another process that compiles the same kernel
		c.noticeShardEnd() // the shard that compiles has begun since
		c.Starting = true
	}
	if notice.Reading {
		if !c.isValidating {
			c.computed = 0 // a reader that skips to its position is in no endless loop
		}
		p.beat()
	}
	if notice.Validating != nil && c.Validation != nil {
		c.isValidating, c.computed, c.Starting = *notice.Validating, 0, false
	}
	if notice.Note != "" && p.config.Note != nil {
		p.config.Note(notice.Note)
	}
	if notice.Warning != nil && p.config.Warn != nil {
		p.config.Warn(*notice.Warning)
	}
	if notice.Written != nil {
		p.config.Record(notice.Written)
		// Any message lets it go on, and the next read gets an error too.
		_ = p.send(ForgetRequest{}, nil)
	}
	return notice.Written != nil || notice.Note != "" || notice.Warning != nil || notice.Span != nil || notice.Complete != nil || notice.Compiling || notice.Reading ||
		notice.Validating != nil
}

// encodeRequest returns the JSON of a request, with the field "op".
func encodeRequest(request Request) ([]byte, error) {
	object, err := json.Marshal(request)
	if err != nil {
		return nil, err
	}
	text := fmt.Appendf(nil, `{"op":%q`, request.Op())
	if string(object) != "{}" {
		text = append(text, ',')
	}
	return append(text, object[1:]...), nil
}

func (p *Process) send(request Request, files []*os.File) error {
	text, err := encodeRequest(request)
	if err != nil {
		return err
	}
	if err := p.sendAttached(request); err != nil {
		return err
	}
	message := append(binary.LittleEndian.AppendUint32(nil, uint32(len(text))), text...)
	if len(files) > 0 { // they travel with the first bytes
		var fds []int
		for _, f := range files {
			fds = append(fds, int(f.Fd()))
		}
		n, _, err := p.conn.WriteMsgUnix(message, unix.UnixRights(fds...), nil)
		if err != nil {
			return errEnded
		}
		message = message[n:]
	}
	_, err = watchedConn{p}.Write(message)
	return err
}

// receive returns the next message, without secrets.
func (p *Process) receive() (text []byte, head envelope, err error) {
	p.call.beginWait()
	var length [4]byte
	for {
		if _, err := io.ReadFull(p.incoming, length[:]); err != nil {
			return nil, head, err
		}
		if length != [4]byte{} {
			break
		}
		if err := p.receiveAttached(); err != nil {
			return nil, head, err
		}
	}
	text = make([]byte, binary.LittleEndian.Uint32(length[:]))
	if _, err := io.ReadFull(p.incoming, text); err != nil {
		return nil, head, err
	}
	text = hideInAnswer(p.config.Redactor, text)
	if err := json.Unmarshal(text, &head); err != nil {
		return nil, head, fmt.Errorf("read the program's answer: %w", err)
	}
	return text, head, nil
}
