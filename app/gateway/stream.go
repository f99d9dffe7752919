package gateway

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"
)

// keepAlivePause is the longest silence of a stream. Proxies cut connections that are silent for
// long, nginx after 60 s.
const keepAlivePause = 15 * time.Second

// stream is an answer that goes on, with a sign of life after each keepAlivePause without bytes.
type stream struct {
	w http.ResponseWriter

	sending sync.Mutex        // guards sent
	sent    map[string][]byte // events of a page, by the name of their part

	mu    sync.Mutex  // guards w and alive
	alive *time.Timer // nil after close
}

// newStream begins a stream of server-sent events. The caller must call close.
func newStream(w http.ResponseWriter) *stream {
	return openStream(w, "text/event-stream", ":\n\n") // a comment
}

// openStream begins a stream whose readers skip signOfLife. The caller must call close.
func openStream(w http.ResponseWriter, contentType, signOfLife string) *stream {
	h := w.Header()
	h.Set("Content-Type", contentType)
	h.Set("Cache-Control", "no-store")
	h.Set("X-Accel-Buffering", "no") // nginx
	s := &stream{w: w, sent: map[string][]byte{}}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.alive = time.AfterFunc(keepAlivePause, func() {
		if _, err := s.Write([]byte(signOfLife)); err == nil {
			_ = s.flush() // the request ends if the client has gone
		}
	})
	return s
}

// close ends the signs of life, which must not outlive the request.
func (s *stream) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.alive.Stop()
	s.alive = nil
}

// Write writes whole events or lines.
func (s *stream) Write(text []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.alive == nil {
		return 0, http.ErrHandlerTimeout
	}
	s.alive.Reset(keepAlivePause)
	return s.w.Write(text)
}

// writeEvent writes an event whose data is one line of JSON. id may be empty.
func (s *stream) writeEvent(name, id string, data any) error {
	text, err := json.Marshal(data)
	if err != nil {
		return err
	}
	if id != "" {
		id = "id: " + id + "\n"
	}
	_, err = fmt.Fprintf(s, "event: %s\n%sdata: %s\n\n", name, id, text)
	return err
}

// flush sends what was written. A reader that takes nothing for long loses the stream.
func (s *stream) flush() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.alive == nil {
		return http.ErrHandlerTimeout
	}
	c := http.NewResponseController(s.w)
	err := c.SetWriteDeadline(time.Now().Add(2 * keepAlivePause))
	if err != nil && !errors.Is(err, http.ErrNotSupported) {
		return err
	}
	return c.Flush()
}
