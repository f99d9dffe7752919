package daemonlog

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/ringleader-dev/ringleader/internal/testkit/faketime"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// TestNothingReads fills a pipe that nothing reads. No call may block, and the reader who comes
// later learns how many lines are missing.
func TestNothingReads(t *testing.T) {
	r, out, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	w := NewWriter(out)
	log := slog.New(slog.NewTextHandler(w, nil))
	text := strings.Repeat("x", 1000)
	for i := range 3 * maxQueue {
		log.Info(text, "i", i)
	}
	dropped := w.dropped.Load()
	if dropped < maxQueue {
		t.Fatalf("%d lines were dropped, want at least %d", dropped, maxQueue)
	}
	read := make(chan string)
	go func() {
		text, _ := io.ReadAll(r) // an error shows in the text
		read <- string(text)
	}()
	w.Close(time.Minute)
	if err := out.Close(); err != nil {
		t.Fatal(err)
	}
	got := <-read
	if want := fmt.Sprintf("lines=%d\n", dropped); !strings.Contains(got, want) {
		t.Errorf("the log does not say %q", want)
	}
	if !strings.Contains(got, " i=0\n") {
		t.Error("the first line is missing")
	}
}

// TestWrittenBeforeReturn checks that a line is written when the call returns.
func TestWrittenBeforeReturn(t *testing.T) {
	var out bytes.Buffer
	w := NewWriter(&out)
	defer w.Close(time.Minute)
	New(w).Info("one")
	if !strings.Contains(out.String(), "msg=one") {
		t.Errorf("log %q", out.String())
	}
}

func TestRepeats(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		log := slog.New(&repeats{Handler: slog.NewTextHandler(&out, nil), known: &messages{last: map[string]*message{}}})
		for i := range 600 { // ten minutes with a peer that is away
			err := fmt.Errorf("read 127.0.0.1:%d: connection refused", 40000+i)
			log.Warn("no answer", "peer", "a", "error", err, "after", time.Duration(i))
			log.With("peer", "b").Warn("no answer", "error", err.Error())
			time.Sleep(time.Second)
		}
		log.Warn("no answer", "peer", "a", "error", errors.New("wrong key"))
		for i := range 3 {
			log.Info("generation", "number", i)
		}
		for text, want := range map[string]int{"peer=a": 11, "peer=b": 10, "omitted=59": 18, "wrong key": 1, "generation": 3} {
			if got := strings.Count(out.String(), text); got != want {
				t.Errorf("%d lines with %q, want %d:\n%s", got, text, want, out.String())
			}
		}
	})
}

// TestJSON: a value that changes does not make a new message, and is in the log.
func TestJSON(t *testing.T) {
	var out bytes.Buffer
	log := NewJSON(&out)
	for step := range 3 {
		log.Warn("no answer", "step", Changing{slog.IntValue(step)})
	}
	if got := out.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, `"msg":"no answer","step":0}`) {
		t.Errorf("log %s", got)
	}
}

// TestBounded checks that messages which never repeat do not fill the memory.
func TestBounded(t *testing.T) {
	known := &messages{last: map[string]*message{}}
	for i := range 5 * maxMessages {
		if _, show := known.countRecord(fmt.Sprint(i), time.Now()); !show {
			t.Fatalf("message %d is new and not logged", i)
		}
	}
	if len(known.last) > maxMessages {
		t.Errorf("%d messages are remembered, want at most %d", len(known.last), maxMessages)
	}
}
