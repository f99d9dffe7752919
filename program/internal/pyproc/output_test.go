package pyproc

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/internal/daemonlog"
	"github.com/ringleader-dev/ringleader/internal/printable"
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

// TestOutputHidesACutSecret moves a secret over the limit of a line.
func TestOutputHidesACutSecret(t *testing.T) {
	const secret = "QZ8VN3KLW7RTY2MXC5BD"
	for inside := range len(secret) + 1 {
		var printed strings.Builder
		o := &output{to: &printed, now: time.Now, redactor: printable.NewRedactor([]string{"X=" + secret})}
		_, _ = o.Write([]byte(strings.Repeat(".", maxLineBytes-inside) + secret + "\n"))
		if strings.Contains(printed.String(), secret[:1]) {
			t.Errorf("with %d bytes of the secret, the line ends in %q", inside, printed.String()[printed.Len()-30:])
		}
	}
}
