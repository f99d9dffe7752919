package gateway

import (
	"net/http/httptest"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/internal/testkit/faketime"
)

func TestSilentStreamSendsSignsOfLife(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		w := httptest.NewRecorder()
		s := newStream(w)
		time.Sleep(keepAlivePause - time.Second)
		noError(t, s.writeEvent("job", "", 1))
		time.Sleep(2*keepAlivePause + time.Second)
		s.close()
		time.Sleep(time.Hour)
		if got, want := w.Body.String(), "event: job\ndata: 1\n\n:\n\n:\n\n"; got != want || !w.Flushed {
			t.Errorf("stream %q, flushed %t; want %q", got, w.Flushed, want)
		}
	})
}
