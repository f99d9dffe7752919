package program

import (
	"io"
	"os"
	"path/filepath"
	"regexp"
)

// Error is an error of the program. Its text is one line, with the place in the program's file.
type Error struct {
	Text string
	// Local: another machine may not have the error. It comes from a missing module or file, from
	// too little memory, or from a process that died.
	Local bool
}

func (e *Error) Error() string { return e.Text }

// awayError is an *Error of a data set that cannot reach its data for now. The job waits.
type awayError struct{ cause *Error }

func (e awayError) Error() string { return e.cause.Text }

func (e awayError) Unwrap() error { return e.cause }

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
