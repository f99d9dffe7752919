// Package progress shows the progress of a job on the command line: a status line that is redrawn
// in place on a terminal, and plain lines every few seconds in other output.
package progress

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"time"
	"unicode"

	"golang.org/x/term"

	"github.com/ringleader-dev/ringleader"
)

const (
	redrawEvery = 100 * time.Millisecond // on a terminal
	printEvery  = 5 * time.Second        // elsewhere, to keep the log of a long job short

	defaultWidth = 80 // for terminals of unknown width
)

// State describes a job at one moment. Zero values are unknown and are not shown.
type State struct {
	Step, Steps ringleader.Step // completed steps, and total number of steps
	Unit        string          // unit of Step and Steps; empty means "step"
	// mean loss over the users of the newest step; NaN means unknown
	Loss            float64
	UsersPerSecond  float64
	ExampleNoun     string // what UsersPerSecond counts; empty means "users"
	TokensPerSecond float64
	Generation      ringleader.Generation
	Workers         int
	Checkpoint      ringleader.Step // step of the newest durable checkpoint
	// reason why the job makes no progress: "waiting: 3 of min 4 workers". It replaces speed and
	// remaining time.
	Waiting string

	isStage bool // from Report
	isOver  bool // the job makes no more steps, even if Step is below Steps
}

// Display shows States. Its methods may be called from several goroutines and block only on the
// writer. A nil *Display shows nothing.
type Display struct {
	now func() time.Time
	// number of columns, read for each line because windows are resized
	width    func() int
	terminal bool

	mu    sync.Mutex
	w     io.Writer
	err   error // first error of the writer, after which nothing more is written
	state State
	stage State // the newest report, unless Update came later
	fresh bool  // state has changed since it was last shown
	drawn time.Time
	speed speed
	done  bool
}

// New returns a display that writes to w. terminal tells whether w is a terminal. Its width is read
// if w has a file descriptor, and is 80 otherwise. now is the clock.
func New(w io.Writer, terminal bool, now func() time.Time) *Display {
	return &Display{w: w, terminal: terminal, now: now, width: func() int { return terminalWidth(w) }}
}

func terminalWidth(w io.Writer) int {
	f, ok := w.(interface{ Fd() uintptr })
	if !ok {
		return defaultWidth
	}
	width, _, err := term.GetSize(int(f.Fd()))
	if err != nil || width < 1 {
		return defaultWidth
	}
	return width
}

// Update replaces the state. It is shown immediately, or with a later call if the last one was
// shown only a moment ago.
func (d *Display) Update(s State) {
	if d == nil {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.stage = State{}
	d.setState(s)
}

func (d *Display) setState(s State) {
	if d.done {
		return
	}
	if d.state.isStage && s.Unit != d.state.Unit {
		d.speed = speed{}
	}
	now := d.now()
	d.state, d.fresh = s, true
	d.speed.addPoint(now, s.Step)
	every := printEvery
	if d.terminal {
		every = redrawEvery
	}
	if d.drawn.IsZero() || now.Sub(d.drawn) >= every {
		d.drawLine(now)
	}
}

// Note prints text on separate lines, above the status line of a terminal. The text may come from
// other machines, so control characters are removed, which could change the terminal.
func (d *Display) Note(text string) {
	if d == nil {
		return
	}
	var lines []byte
	for line := range strings.Lines(text) {
		lines = append(lines, removeControls(line)+"\n"...)
	}
	_, _ = d.Write(lines) // Done returns the error
}

// Write prints whole lines as they are, above the status line of a terminal.
func (d *Display) Write(lines []byte) (int, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	inPlace := d.terminal && !d.done && !d.drawn.IsZero()
	if inPlace {
		d.writeText("\r\x1b[K")
	}
	d.writeText(string(lines))
	if inPlace {
		d.drawLine(d.now())
	}
	return len(lines), d.err
}

// Done shows the last state, unless it has already been shown, and moves the cursor to a new line.
// Later updates are ignored, and later notes are still printed. Done returns the first error of the
// writer.
func (d *Display) Done() error {
	if d == nil {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.done {
		return d.err
	}
	if d.fresh {
		d.drawLine(d.now())
	}
	if d.terminal && !d.drawn.IsZero() {
		d.writeText("\n")
	}
	d.done = true
	return d.err
}

func (d *Display) drawLine(now time.Time) {
	d.drawn, d.fresh = now, false
	eta := d.speed.remainingTime(d.state.Step, d.state.Steps)
	if !d.terminal {
		d.writeText(formatLine(d.state, eta, 0) + "\n")
		return
	}
	// One column remains free, because a character in the last one makes some terminals scroll.
	d.writeText("\r" + formatLine(d.state, eta, max(d.width()-1, 1)) + "\x1b[K")
}

func (d *Display) writeText(s string) {
	if d.err != nil {
		return
	}
	if _, err := io.WriteString(d.w, s); err != nil {
		d.err = fmt.Errorf("write progress: %w", err)
	}
}

func removeControls(s string) string {
	return strings.Map(func(r rune) rune {
		if r == '\t' {
			return ' '
		}
		if !unicode.IsPrint(r) {
			return -1
		}
		return r
	}, s)
}
