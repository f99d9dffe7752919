package program

import (
	"slices"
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

func TestHiddenNamesDiffer(t *testing.T) {
	r := printable.NewRedactor([]string{"A=first", "B=second"})
	got := hideInNames(r, []string{"first", "second", "****", "loss"})
	if want := []string{"****~2", "****~3", "****", "loss"}; !slices.Equal(got, want) {
		t.Errorf("%q; want %q", got, want)
	}
}

func TestSamplesAreComparedByHashes(t *testing.T) {
	if !SameData("2:aa a%3Fsig=x=0 b=0", "2:aa a=0 b=0") || SameData("2:aa a=0", "2:ab a=0") {
		t.Error("the names decide whether two samples agree")
	}
}
