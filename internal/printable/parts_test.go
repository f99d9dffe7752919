package printable

import (
	"strings"
	"testing"
)

func TestHideInSample(t *testing.T) {
	r := NewRedactor([]string{"A=1a2b", "B=s3cr+t/VALUE-0123"})
	for _, plain := range []string{"64:1a2b 256:3c4d", "2:1a2b day=1/a%20b.csv=81 a.csv,m.csv=93"} {
		if got := r.HideInSample(plain); got != plain {
			t.Errorf("%s has become %s", plain, got)
		}
	}
	for _, name := range []string{
		"a.csv%3Fsig=derived", "a.csv,b.csv%3Fderived", "a/s3cr%2Bt/VALUE-0123/x", "a/s3cr%252Bt%252FVALUE-0123",
		"ada%3Apassword%40host/a", "request%26Signature=derived", strings.Repeat("f", cutName), "%",
	} {
		// A worker of 0.5 accepts only a beginning of its own sample.
		if got := r.HideInSample("3:1a2b first=1 " + name + "=0 last=2"); got != "3:1a2b" {
			t.Errorf("%s: %s; want only the hash", name, got)
		}
	}
}

func TestDropPartNames(t *testing.T) {
	const spec = `{"config":{"data_sample":"a=1 b=2"},"data_sample":"2:1a2b a%3Fsig=x=0 b=1","source":"{\"data_sample\":\"2:1 a=1\"}"}`
	if got, want := string(DropPartNames([]byte(spec))), strings.Replace(spec, " a%3Fsig=x=0 b=1", "", 1); got != want {
		t.Errorf("%s; want %s", got, want)
	}
}
