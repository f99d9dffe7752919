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

// crashFrame matches a call in what Python writes about a crash. The innermost call is the first.
var crashFrame = regexp.MustCompile(`File "([^"]+)", line (\d+) in (\S+)`)

// findCrash returns the innermost call in the program's file, as in "train.py line 7 in loss", from
// what Python has written about a crash.
func findCrash(crashes *os.File, program string) string {
	text, err := io.ReadAll(io.NewSectionReader(crashes, 0, 1<<16))
	if err != nil {
		return ""
	}
	for _, frame := range crashFrame.FindAllSubmatch(text, -1) {
		if string(frame[1]) == program {
			return filepath.Base(program) + " line " + string(frame[2]) + " in " + string(frame[3])
		}
	}
	return ""
}
