package program

import (
	"cmp"
	"io"
	"os"
	"path/filepath"
	"regexp"
)

// Error is an error of the program. Its text is one line, with the place in the program's file.
type Error struct {
	Text string
	// Local: another machine may not have the error. It comes from a missing module or file, from
	// too little memory, from a process that died, or from a wait for data.
	Local bool
}

func (e *Error) Error() string { return e.Text }

// crashFrame matches a call in what Python writes about a crash. The innermost call is the first.
var crashFrame = regexp.MustCompile(`File "([^"]+)", line (\d+) in (\S+)`)

// findCrash returns the innermost call in the program's file, as in "train.py line 7 in loss", from
// what Python has written about a crash. inLoss: it was made within loss or gradient.
func findCrash(crashes *os.File, program string) (place string, inLoss bool) {
	text, err := io.ReadAll(io.NewSectionReader(crashes, 0, 1<<16))
	if err != nil {
		return "", false
	}
	for _, frame := range crashFrame.FindAllStringSubmatch(string(text), -1) {
		if frame[1] == program {
			place = cmp.Or(place, filepath.Base(program)+" line "+frame[2]+" in "+frame[3])
			inLoss = inLoss || frame[3] == "loss" || frame[3] == "gradient"
		}
	}
	return place, inLoss
}
