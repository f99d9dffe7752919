package daemonlog

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"regexp"
	"strings"
	"sync"
	"time"
)

const (
	quietTime   = time.Minute // between two equal messages in the log
	maxMessages = 1000        // that repeats remembers
)

// New returns a logger whose records go to w, which should be a Writer.
func New(w io.Writer) *slog.Logger { return slog.New(omitRepeats(slog.NewTextHandler(w, nil))) }

// NewJSON is New with a JSON object for each record.
func NewJSON(w io.Writer) *slog.Logger {
	if own, ok := w.(*Writer); ok {
		own.json.Store(true)
	}
	return slog.New(omitRepeats(slog.NewJSONHandler(w, nil)))
}

func omitRepeats(h slog.Handler) slog.Handler {
	return &repeats{Handler: h, known: &messages{last: map[string]*message{}}}
}

// Changing is the value of an attribute that does not tell messages apart, such as the present
// step.
type Changing struct{ Value slog.Value }

// LogValue implements slog.LogValuer.
func (c Changing) LogValue() slog.Value { return c.Value }

type keepKey struct{}

// KeepRepeats returns a context for records whose caller limits repetitions itself.
func KeepRepeats(ctx context.Context) context.Context { return context.WithValue(ctx, keepKey{}, true) }

// repeats is a handler that leaves out messages which are in the log already. When quietTime has
// passed, it logs the message again, with the number of records that were left out. Messages are
// equal if they differ only in durations, in times, and in digits within errors. So a peer that is
// away costs a line a minute, and a new reason is logged at once.
type repeats struct {
	slog.Handler
	attrs string // key of the attributes that WithAttrs has added
	known *messages
}

type messages struct {
	mu   sync.Mutex
	last map[string]*message
}

type message struct {
	logged  time.Time
	omitted int
}

// Handle implements slog.Handler.
func (r *repeats) Handle(ctx context.Context, record slog.Record) error {
	if ctx.Value(keepKey{}) != nil {
		return r.Handler.Handle(ctx, record)
	}
	var key strings.Builder
	fmt.Fprintf(&key, "%v %s%s", record.Level, record.Message, r.attrs)
	record.Attrs(func(a slog.Attr) bool {
		writeKey(&key, a)
		return true
	})
	omitted, show := r.known.countRecord(key.String(), record.Time)
	if !show {
		return nil
	}
	if omitted > 0 {
		record = record.Clone()
		record.Add("omitted", omitted)
	}
	return r.Handler.Handle(ctx, record)
}

// countRecord tells whether a message is due, and how many equal records were left out before.
func (m *messages) countRecord(key string, now time.Time) (omitted int, show bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if old := m.last[key]; old != nil {
		if now.Sub(old.logged) < quietTime {
			old.omitted++
			return 0, false
		}
		omitted = old.omitted
	} else if len(m.last) >= maxMessages {
		clear(m.last)
	}
	m.last[key] = &message{logged: now}
	return omitted, true
}

var digits = regexp.MustCompile(`[0-9]+`)

func writeKey(key *strings.Builder, a slog.Attr) {
	if _, changes := a.Value.Any().(Changing); changes {
		return
	}
	v := a.Value.Resolve()
	if kind := v.Kind(); kind == slog.KindDuration || kind == slog.KindTime {
		return
	}
	text := v.String()
	if _, isError := v.Any().(error); isError || a.Key == "error" {
		text = digits.ReplaceAllString(text, "0")
	}
	fmt.Fprintf(key, " %s=%q", a.Key, text)
}

// WithAttrs implements slog.Handler.
func (r *repeats) WithAttrs(attrs []slog.Attr) slog.Handler {
	var key strings.Builder
	for _, a := range attrs {
		writeKey(&key, a)
	}
	return &repeats{r.Handler.WithAttrs(attrs), r.attrs + key.String(), r.known}
}

// WithGroup implements slog.Handler.
func (r *repeats) WithGroup(name string) slog.Handler {
	return &repeats{r.Handler.WithGroup(name), r.attrs + " " + name + ".", r.known}
}
