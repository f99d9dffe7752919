package program

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/internal/daemonlog"
	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
)

const printsTooMuch = "the program prints too much"

func TestOutputIsBounded(t *testing.T) {
	var log strings.Builder
	now := time.Unix(0, 0)
	o := &output{to: &log, now: func() time.Time { return now }}
	for _, c := range []struct {
		after time.Duration
		lines int
	}{{0, maxLines + 1}, {0, 0}, {3 * lineInterval, 3}, {24 * time.Hour, maxLines}} {
		log.Reset()
		now = now.Add(c.after)
		for i := range 2 * maxLines {
			fmt.Fprintf(o, "loss %d\r\n", i)
		}
		if got := strings.Count(log.String(), "\n"); got != c.lines {
			t.Errorf("%d lines after %v, want %d", got, c.after, c.lines)
		}
	}
}

// TestRepeatedLines: a worker's log keeps or counts equal lines, and they leave room for others.
func TestRepeatedLines(t *testing.T) {
	var log strings.Builder
	now := time.Unix(0, 0)
	o := &output{log: daemonlog.New(&log), now: func() time.Time { return now }}
	fmt.Fprint(o, strings.Repeat("warning\n", 2*maxLines+maxRepeats))
	now = now.Add(repeatInterval)
	fmt.Fprint(o, strings.Repeat("a\nb\n", maxRepeats+3), "done")
	o.flush()
	o.flush()
	for text, want := range map[string]int{
		"msg=warning ": maxRepeats, "warning [and 2000 more of this line]": 1, "msg=a ": maxRepeats, "b [and 3 more": 1,
		"msg=done ": 1, printsTooMuch: 0,
	} {
		if got := strings.Count(log.String(), text); got != want {
			t.Errorf("%q is %d times in the log, want %d", text, got, want)
		}
	}
}

// TestLastWords: neither a progress bar nor a flood of lines keeps a traceback from the log.
func TestLastWords(t *testing.T) {
	const words = "Traceback\nValueError\n"
	for _, c := range []struct {
		format string
		lines  int
		end    string
	}{
		{"\r%d", 6, "\n1999\n" + words}, {"%d\r", 6, "\n1999\n" + words}, // a state each 10 s
		{"%d\n", maxLines + 2*maxLines/100 + 2 + lastLines, "\n1998\n1999\n" + words},
	} {
		var log strings.Builder
		now := time.Unix(0, 0)
		o := &output{to: &log, now: func() time.Time { return now }}
		for i := range 2 * maxLines {
			now = now.Add(10 * time.Millisecond)
			fmt.Fprintf(o, c.format, i)
		}
		fmt.Fprint(o, "\n"+words)
		o.flush()
		if got := log.String(); strings.Count(got, "\n") > c.lines || !strings.HasSuffix(got, c.end) {
			t.Errorf("%q: %d lines that end with %q; want at most %d, and %q", c.format, strings.Count(got, "\n"), got[max(0, len(got)-50):], c.lines, c.end)
		}
	}
}

// TestPrintingProgram: standard error gets text, a part of a huge line, and the last words.
func TestPrintingProgram(t *testing.T) {
	const prints = `    if len(batch) == 1: import os; print("x" * 10**7); os.write(2, b"\x1b[2J\x9b\tend")`
	o := optionsFor(pythontest.NumPy(t), replaced(t, "    error =", prints+"\n    error ="))
	o.Log = nil
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	defer func(old *os.File) { os.Stderr = old }(os.Stderr)
	os.Stderr = log
	t.Run("prints", func(t *testing.T) { // its end closes the program
		l, _, _ := openLane(t, open(t, o))
		if _, err := l.Gradient(t.Context(), 0, 0, []int{1}, nil); err != nil {
			t.Fatal(err)
		}
	})
	text, err := os.ReadFile(log.Name())
	notice, rest, _ := strings.Cut(string(text), "\n")
	want := strings.Repeat("x", maxLineBytes) + "\n\\x1b[2J\uFFFD    end\n"
	if err != nil || !strings.HasPrefix(notice, printsTooMuch) || rest != want {
		t.Errorf("the log has %d bytes: %.80q, then %.3000q; %v", len(text), notice, rest, err)
	}
}
