package pyproc

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"regexp"

	"github.com/ringleader-dev/ringleader/internal/objection"
)

// Failure is an error that the program has reported, or with which its process has ended.
type Failure struct {
	Text      string // one line, with the place in the program's file
	Local     bool   // another machine may not have the error
	Away      bool   // the program cannot reach its data for now
	Retryable bool   // the cause may be the GPU, so the error counts only if it comes back

	Objections []objection.Objection // that have caused it
}

func (f *Failure) Error() string { return f.Text }

// ErrIdle is wrapped by the error of a call whose process has waited for too long.
var ErrIdle = errors.New("the program has not computed")

// errEnded is the error of a call whose process has ended on its own.
var errEnded = errors.New("the program's process has ended")

// crashFrame matches a call in what Python writes about a crash. The innermost call is the first.
var crashFrame = regexp.MustCompile(`File "([^"]+)", line (\d+) in (\S+)`)

// crash says where a process was when it ended.
type crash struct {
	place   string // the innermost call in the program's file, as in "train.py line 7 in loss"
	reading bool   // it was reading examples
}

// findCrash reads what Python has written about a crash.
func findCrash(crashes *os.File, program string) (c crash) {
	text, err := io.ReadAll(io.NewSectionReader(crashes, 0, 1<<16))
	if err != nil {
		return c
	}
	for _, frame := range crashFrame.FindAllSubmatch(text, -1) {
		if string(frame[1]) == program && c.place == "" {
			c.place = filepath.Base(program) + " line " + string(frame[2]) + " in " + string(frame[3])
		}
		c.reading = c.reading || string(frame[3]) == "read_examples"
	}
	return c
}
