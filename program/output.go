package program

import (
	"fmt"
	"io"
	"log/slog"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader/internal/printable"
)

// A program may print maxLines at once, and then a line each lineInterval.
const (
	maxLines     = 1000
	lineInterval = time.Second
	maxLineBytes = 2000
)

// output passes on what the processes of a program print: as text, without credentials, and
// not too much of it.
type output struct {
	to  io.Writer
	log *slog.Logger // gets the lines instead, unless it is nil
	now func() time.Time

	line []byte    // has not ended yet
	paid time.Time // when the lines so far will count no more
	told bool      // that something was dropped
}

// Write never fails: a program goes on without its log.
func (o *output) Write(text []byte) (int, error) {
	for _, b := range text {
		switch {
		case b == '\n' || b == '\r': // progress bars end their lines with \r
			o.endLine()
		case len(o.line) < maxLineBytes:
			o.line = append(o.line, b)
		default:
			o.tellOfLoss()
		}
	}
	return len(text), nil
}

func (o *output) endLine() {
	line, now := o.line, o.now()
	if o.line = o.line[:0]; len(line) == 0 {
		return
	}
	if o.paid.Before(now) {
		o.paid = now
	}
	if o.paid.Sub(now) > (maxLines-1)*lineInterval {
		o.tellOfLoss()
		return
	}
	o.paid = o.paid.Add(lineInterval)
	text := strings.ToValidUTF8(strings.ReplaceAll(string(line), "\t", "    "), "\uFFFD")
	o.passOn(printable.Escape(printable.HideCredentials(text)))
}

func (o *output) passOn(line string) {
	if o.log != nil {
		o.log.Info(line, "from", "program")
	} else {
		fmt.Fprintln(o.to, line)
	}
}

func (o *output) tellOfLoss() {
	if !o.told {
		o.told = true
		o.passOn(fmt.Sprintf("the program prints too much: lines are cut at %d bytes, and after %d lines "+
			"all but one each %v are dropped; print less, or write to a file", maxLineBytes, maxLines, lineInterval))
	}
}
