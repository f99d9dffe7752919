package runlog

import (
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader"
)

const tracebackHeader = "Traceback (most recent call last):"

// traceback is one that a worker's programs are printing.
type traceback struct {
	lines   []string
	isMixed bool // a second lane has begun to print its own
}

// FindTraceback returns the last Python traceback of a job whose exception is a part of the job's
// error, or nil. It leaves out the line with the exception.
func FindTraceback(lines []Line, job, failure string) (found []string) {
	open := map[ringleader.WorkerID]*traceback{}
	for _, l := range lines {
		t := open[l.Worker]
		switch {
		case l.Fields["from"] != "program" || l.Fields["job"] != job:
		case l.Message == tracebackHeader && t == nil:
			open[l.Worker] = &traceback{lines: []string{tracebackHeader}}
		case t == nil:
		case l.Message == tracebackHeader:
			t.isMixed = true
		case !strings.HasPrefix(l.Message, " "):
			delete(open, l.Worker)
			if namesException(failure, l.Message) {
				found = t.lines
			}
		case !t.isMixed || !slices.Contains(t.lines, l.Message): // lanes usually fail alike
			t.lines = append(t.lines, l.Message)
		}
	}
	return found
}

// namesException reports whether an error tells of the exception in the last line of a traceback.
// The error lacks the exception's module, and may be shortened.
func namesException(failure, last string) bool {
	kind, text, _ := strings.Cut(last, ":")
	kind = kind[strings.LastIndexByte(kind, '.')+1:]
	words := strings.Fields(text)
	return kind != "" && strings.Contains(failure, kind) && strings.Contains(failure, strings.Join(words[:min(len(words), 8)], " "))
}
