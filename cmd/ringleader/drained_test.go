package main

import (
	"errors"
	"log/slog"
	"os"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/internal/testkit/faketime"
)

// TestDrainedWorkerWaits checks that a drained worker waits until its file is removed, also without
// coordinators.
func TestDrainedWorkerWaits(t *testing.T) {
	dir, log := t.TempDir(), slog.New(slog.DiscardHandler)
	faketime.Test(t, func(t *testing.T) {
		noLeader := func() (bool, error) { return false, errors.New("no leader") }
		waitWhileDrained(t.Context(), dir, log, noLeader)
		rememberDrain(dir, log)()
		works := make(chan struct{})
		go func() { waitWhileDrained(t.Context(), dir, log, noLeader); close(works) }()
		time.Sleep(time.Hour)
		select {
		case <-works:
			t.Fatal("the drained worker works")
		default:
		}
		if err := os.Remove(drainedFile(dir)); err != nil {
			t.Fatal(err)
		}
		<-works
	})
}
