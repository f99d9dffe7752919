package saver

import (
	"bytes"
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/testkit/faketime"
)

// slowStore moves one byte after each pause.
type slowStore struct {
	checkpoints.Store
	pauses []time.Duration
}

type slowReader struct {
	ctx    context.Context
	from   io.Reader
	pauses []time.Duration
}

func (r *slowReader) Read(p []byte) (int, error) {
	if len(r.pauses) == 0 {
		return 0, io.EOF
	}
	select {
	case <-r.ctx.Done():
		return 0, r.ctx.Err()
	case <-time.After(r.pauses[0]):
	}
	r.pauses = r.pauses[1:]
	return r.from.Read(p[:1])
}

func (s slowStore) Put(ctx context.Context, _ string, body io.ReadSeeker, _ int64, _ []byte, _ bool) error {
	_, err := io.ReadAll(&slowReader{ctx, body, s.pauses})
	return err
}

func (s slowStore) Open(ctx context.Context, _ string) (io.ReadCloser, error) {
	return io.NopCloser(&slowReader{ctx, strings.NewReader("abc"), s.pauses}), nil
}

// TestLimitIsForSilence: a file may take longer than the limit, as long as its bytes move.
func TestLimitIsForSilence(t *testing.T) {
	copies := map[string]func(ctx context.Context, store checkpoints.Store) error{
		"put": func(ctx context.Context, store checkpoints.Store) error {
			return store.Put(ctx, "file", bytes.NewReader([]byte("abc")), 3, nil, false)
		},
		"read": func(ctx context.Context, store checkpoints.Store) error {
			r, err := store.Open(ctx, "file")
			if err != nil {
				return err
			}
			defer r.Close()
			_, err = io.ReadAll(r)
			return err
		},
	}
	for name, copyFile := range copies {
		faketime.Test(t, func(t *testing.T) {
			const slow = 50 * time.Second
			steady := limitedStore{slowStore{pauses: []time.Duration{slow, slow, slow}}, time.Minute, func() {}}
			if err := copyFile(t.Context(), steady); err != nil {
				t.Errorf("%s at a steady pace: %v", name, err)
			}
			stalled := limitedStore{slowStore{pauses: []time.Duration{slow, time.Hour}}, time.Minute, func() {}}
			began := time.Now()
			err := copyFile(t.Context(), stalled)
			if !errors.Is(err, checkpoints.ErrUnavailable) || time.Since(began) != slow+time.Minute ||
				!strings.Contains(err.Error(), "how.deadlines.store (1m0s)") {
				t.Errorf("%s with a stall: %v after %v", name, err, time.Since(began))
			}
		})
	}
}

// TestLargeCheckpointIsNotOvertaken: while other members write a large state, no newer checkpoint
// begins. Each would otherwise end the one before it, and none would be committed.
func TestLargeCheckpointIsNotOvertaken(t *testing.T) {
	withSaver(t, func(f *fixture) {
		x := []checkpoints.Tensor{{Name: "w", Shape: []int{slowParameters}, Data: make([]float32, slowParameters)}}
		f.reportParts(f.addUnderWay(&checkpoints.State{Params: x}))
		<-time.After(attempts*time.Minute + time.Second)
		if !f.Busy() {
			t.Error("the checkpoint has only the time of a small one")
		}
		<-time.After(time.Minute)
		if f.Busy() {
			t.Error("a checkpoint that the leader does not answer holds back newer ones for ever")
		}
	})
}

// addUnderWay adds a checkpoint without writing its files.
func (f *fixture) addUnderWay(st *checkpoints.State) *checkpoint {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.underWay = append(f.underWay, &checkpoint{state: st})
	return f.underWay[0]
}
