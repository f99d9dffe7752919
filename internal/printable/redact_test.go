package printable

import (
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"net/url"
	"strings"
	"testing"
)

func TestRedactor(t *testing.T) {
	const token = "hf_Zq8vN3kLw7RtY2mXc5BdJ9sGp4"
	r := NewRedactor([]string{"A=" + token, "B={\n  key1\r\n  Kd83hSm2Qp7Xw\n}", "C=p@ss/w\\d", "D=1"})
	for text, want := range map[string]string{
		"step 1 {}":                  "step 1 {}",
		"a " + token + token + " b":  "a **** b",
		token[:20] + "...":           "****...",
		"key1;Kd83hSm2Qp7Xw":         "****;****",
		`'p@ss/w\\d' p%40ss%2Fw%5Cd`: "'****' ****",
		fmt.Sprintf("<%x>", token):   "<****>",
	} {
		if got := r.Hide(text); got != want {
			t.Errorf("%q became %q, want %q", text, got, want)
		}
	}
	for _, user := range []string{"a:", "ab:", "abc:"} {
		if got := r.Hide(base64.StdEncoding.EncodeToString([]byte(user + token))); len(got) > 14 {
			t.Errorf("the login of %s in base64 became %q", user, got)
		}
	}
}

// TestRedactorKnowsPythonsForms has what Python prints of short secrets, which no window covers.
func TestRedactorKnowsPythonsForms(t *testing.T) {
	r := NewRedactor([]string{`A=zü"Q\m4`, `B=it's "k"`, "C=a b/c😀"})
	for _, form := range []string{
		`zü"Q\\m4`, `z\u00fc\"Q\\m4`, `zü\"Q\\m4`, `z\xc3\xbc"Q\\m4`, `it\'s "k"`, `it's \"k\"`,
		`a b/c\ud83d\ude00`, "a%20b/c%F0%9F%98%80", "a+b%2Fc%F0%9F%98%80",
	} {
		if got := r.Hide("<" + form + ">"); got != "<"+Hidden+">" {
			t.Errorf("%s became %s", form, got)
		}
	}
}

// TestRedactorHidesEachLongPart puts random parts of random secrets between other characters.
func TestRedactorHidesEachLongPart(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		secret := make([]byte, Window+random.IntN(60))
		for i := range secret {
			secret[i] = byte('a' + random.IntN(26))
		}
		from := random.IntN(len(secret) - Window + 1)
		part := string(secret[from : from+Window+random.IntN(len(secret)-from-Window+1)])
		before, after := strings.Repeat("<", random.IntN(3)), strings.Repeat(">", random.IntN(3))
		if got := NewRedactor([]string{"X=" + string(secret)}).Hide(before + part + after); got != before+Hidden+after {
			t.Fatalf("the part %s of %s became %q", part, secret, got)
		}
	}
}

// TestRedactorKnowsFields: what a program parses out of a secret is hidden in each encoding, also
// if it is shorter than a window. Common words beside it stay.
func TestRedactorKnowsFields(t *testing.T) {
	numbers := NewRedactor([]string{`LOGIN={"pin": 73914628, "port": 543210}`})
	if got := numbers.Hide("73914628 at 543210"); got != Hidden+" at 543210" {
		t.Errorf("the numbers of a secret became %s", got)
	}
	const field = "Zq8/v+ü3k"
	asJSON := `{"type": "postgres", "login": {"password": "Zq8\/v+\u00fc3k"}}`
	for _, secret := range []string{
		asJSON, base64.StdEncoding.EncodeToString([]byte(asJSON)), hex.EncodeToString([]byte(asJSON)),
		"postgres://ada:" + url.QueryEscape(field) + "@db/shop", `{"url": "postgres://ada:` + url.QueryEscape(field) + `@db/shop"}`,
		"Driver=postgres;Pwd=" + field + ";Port=1", "[postgres]\nsecret_key = " + field, "type: postgres\ntoken: '" + field + "'", "postgres:" + field,
	} {
		r := NewRedactor([]string{"LOGIN=" + secret})
		for _, form := range []string{
			field, url.QueryEscape(field), fmt.Sprintf("%x", field), fmt.Sprintf("%X", field),
			base64.StdEncoding.EncodeToString([]byte(field))[:12], base64.URLEncoding.EncodeToString([]byte(field))[:12],
		} {
			if got := r.Hide("postgres <" + form + ">"); got != "postgres <"+Hidden+">" {
				t.Errorf("with the secret %q, %s became %s", secret, form, got)
			}
		}
	}
}
