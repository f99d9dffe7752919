package s3

import (
	"bytes"
	"errors"
	"net/http"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/storetest"
)

// cutWriter breaks the connection after a number of bytes.
type cutWriter struct {
	http.ResponseWriter
	bytes int
}

func (w cutWriter) Write(p []byte) (int, error) {
	_, _ = w.ResponseWriter.Write(p[:min(len(p), w.bytes)])
	_ = http.NewResponseController(w.ResponseWriter).Flush()
	panic(http.ErrAbortHandler)
}

// A download continues as long as it advances, and never joins bytes that do not belong together.
func TestDownloadContinues(t *testing.T) {
	content := storetest.Content(1000, 1)
	for _, fault := range []string{"", "replaced", "deleted", "no ranges", "no bytes"} {
		s := open(t, serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			cut := cutWriter{w, 90}
			w.Header().Set("ETag", `"first"`)
			w.Header().Set("Connection", "close")
			switch {
			case r.Header.Get("Range") == "":
			case fault == "replaced":
				w.Header().Set("ETag", `"second"`)
			case fault == "deleted":
				refuse(w, http.StatusNotFound, "NoSuchKey")
				return
			case fault == "no ranges":
				r.Header.Del("Range")
			case fault == "no bytes":
				cut.bytes = 0
			}
			http.ServeContent(cut, r, "", time.Unix(1, 0), bytes.NewReader(content))
		})))
		got, err := checkpoints.ReadObject(t.Context(), s, "x", 2000)
		if fault == "" && !bytes.Equal(got, content) || fault != "" && (!errors.Is(err, checkpoints.ErrUnavailable) || checkpoints.IsDamage(err)) {
			t.Errorf("fault %q: %d bytes, %v", fault, len(got), err)
		}
	}
}
