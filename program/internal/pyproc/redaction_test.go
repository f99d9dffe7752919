package pyproc

import (
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/printable"
)

// TestHideInAnswer: texts lose the secret, and all other bytes stay, since they may become state.
func TestHideInAnswer(t *testing.T) {
	r := printable.NewRedactor([]string{"A=c0ffee"})
	const answer = `{"settings": {"notes": "c0ffee <&>", "lr": 1.50},  "notes": ["a TEXT"], "fingerprint": "c0ffee", "error" : "TEXT",
		"tensors": [{"name": "c0ffee"}], "files": {"c0ffee": 1}, "sample": "1:c0ffee c0ffee=3", "threads": null}`
	got := hideInAnswer(r, []byte(strings.ReplaceAll(answer, "TEXT", "c0ffee")))
	if want := strings.NewReplacer("TEXT", printable.Hidden, " c0ffee=3", "").Replace(answer); string(got) != want {
		t.Errorf("%s\nwant %s", got, want)
	}
	for _, broken := range []string{`"error"`, `{"error": `, `["notes", 1`, `{"notes" 1}`} {
		if got := hideInAnswer(r, []byte(broken)); string(got) != broken {
			t.Errorf("%s has become %s", broken, got)
		}
	}
}
