package uploads

import (
	"context"
	"errors"
	"io"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"go.uber.org/goleak"

	"github.com/ringleader-dev/ringleader/internal/testkit/faketime"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestSlowSendersStarveOnlyThemselves(t *testing.T) {
	for _, dir := range []string{t.TempDir(), "/missing"} {
		t.Setenv("TMPDIR", dir)
		faketime.Test(t, func(t *testing.T) {
			q := NewQueue(1)
			ctx, cancel := context.WithCancel(t.Context())
			var sending atomic.Int32
			for range 3 * PerPerson {
				go q.Receive(ctx, "ada", func(io.Writer) error {
					sending.Add(1)
					<-ctx.Done()
					return ctx.Err()
				}, nil)
			}
			synctest.Wait()
			var got []byte
			err := q.Receive(ctx, "bo", func(w io.Writer) error {
				_, err := io.WriteString(w, "project")
				return err
			}, func(r io.Reader) (err error) {
				got, err = io.ReadAll(r)
				return err
			})
			if err != nil || string(got) != "project" || sending.Load() != PerPerson {
				t.Errorf("%q, %v, beside %d slow uploads", got, err, sending.Load())
			}
			cancel()
			synctest.Wait()
			if left, _ := os.ReadDir(dir); len(left) > 0 || len(q.people) > 0 {
				t.Errorf("left behind: %v, %v", left, q.people)
			}
		})
	}
}

func TestMemoryIsBounded(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		q, nothing := NewQueue(1), func(io.Writer) error { return nil }
		ctx, cancel := context.WithTimeout(t.Context(), 1)
		defer cancel()
		err := q.Receive(ctx, "ada", nothing, func(io.Reader) error {
			return q.Receive(ctx, "bo", nothing, func(io.Reader) error { return nil })
		})
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a second body in memory: %v", err)
		}
	})
}
