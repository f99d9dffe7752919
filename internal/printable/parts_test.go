package printable

import (
	"strings"
	"testing"
)

func TestHideInSample(t *testing.T) {
	r := NewRedactor([]string{"A=1a2b", "B=s3cr+t/VALUE-0123"})
	for sample, want := range map[string]string{
		"64:1a2b 256:3c4d":                                "64:1a2b 256:3c4d",
		"2:1a2b day=1/a%20b.csv=81 a.csv,m.csv=93":        "2:1a2b day=1/a%20b.csv=81 a.csv,m.csv=93",
		"2:ff a.csv%3Fsig=derived=0,b.csv%3Fsig=too=0":    "2:ff a.csv,b.csv=0",
		"2:ff a/s3cr%2Bt/VALUE-0123/x=0":                  "2:ff a/****/x=0",
		"2:ff a/s3cr%252Bt%252FVALUE-0123=0":              "2:ff a/****=0",
		"2:ff ada%3Apassword%40host/a=0":                  "2:ff ****@host/a=0",
		"2:ff request%26Signature=derived=0":              "2:ff ****=0",
		"2:ff " + strings.Repeat("f", cutName) + "=0 %=1": "2:ff ****=0 ****=1",
	} {
		if got := r.HideInSample(sample); got != want || r.HideInSample(got) != want {
			t.Errorf("%s: %s, then %s; want %s", sample, got, r.HideInSample(got), want)
		}
	}
}

func TestDropPartNames(t *testing.T) {
	const spec = `{"config":{"data_sample":"a=1 b=2"},"data_sample":"2:1a2b a%3Fsig=x=0 b=1","source":"{\"data_sample\":\"2:1 a=1\"}"}`
	if got, want := string(DropPartNames([]byte(spec))), strings.Replace(spec, " a%3Fsig=x=0 b=1", "", 1); got != want {
		t.Errorf("%s; want %s", got, want)
	}
}
