package s3

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// TestSessionOutlivesItsStore: a store that is opened again uses the valid session, also while the
// source of sessions is away. Other settings get no session of the earlier ones.
func TestSessionOutlivesItsStore(t *testing.T) {
	url, status := serveSTS(t)
	f := newAWSFiles(t, url)
	f.write("AWS_CONFIG_FILE", "[profile batch]\n"+roleARN+"source_profile = base\n")
	for _, step := range []struct {
		key, want string
		status    int32
		fault     error
	}{
		{"first", "for-first", 0, nil}, {"first", "for-first", 503, nil}, {"first", "for-first", 403, nil},
		{"second", "", 503, checkpoints.ErrUnavailable}, {"second", "for-second", 0, nil},
	} {
		status.Store(step.status)
		f.writeKeys(step.key, "secret")
		if v, err := findKeys(t, f.mustRead()); !errors.Is(err, step.fault) || v.AccessKeyID != step.want {
			t.Errorf("%+v: key %q, %v", step, v.AccessKeyID, err)
		}
	}
}

// TestFailedAnswerForTheRole: a service that fails may give the role later. One that has no role,
// or is not there, is a refusal, for which no one waits.
func TestFailedAnswerForTheRole(t *testing.T) {
	slowtest.Mark(t) // AWS's package pauses between its attempts
	for status, want := range map[int]error{
		http.StatusServiceUnavailable: checkpoints.ErrUnavailable, http.StatusTooManyRequests: checkpoints.ErrUnavailable,
		http.StatusNotFound: checkpoints.ErrDenied, 0: checkpoints.ErrDenied,
	} {
		machine := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/latest/api/token" {
				w.Header().Set("X-Aws-Ec2-Metadata-Token-Ttl-Seconds", "600")
				_, _ = w.Write([]byte("token"))
			} else {
				w.WriteHeader(status)
			}
		}))
		defer machine.Close()
		if status == 0 {
			machine.Close()
		}
		setUpAWS(t, "", machine.URL, machine.URL)
		c := config(machine.URL)
		c.AccessKey, c.SecretKey = "", ""
		if _, err := findKeys(t, c); !errors.Is(err, want) {
			t.Errorf("status %d: %v; want %v", status, err, want)
		}
	}
}
