package printable

import "testing"

func TestEscape(t *testing.T) {
	for text, want := range map[string]string{"Duran Duran, 10 €": "Duran Duran, 10 €", "a\nb": `a\nb`, "\x1b[2Jx": `\x1b[2Jx`, "a\u202eb": `a\u202eb`} {
		if got := Escape(text); got != want {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
	}
}

func TestCredentialsAmongArguments(t *testing.T) {
	text := `{"args":["--hub_token","a1","--token=a2","+logger.api_key=a3","--token","a4","--pad_token","<p>","--lr","1e3"]}`
	want := `{"args":["--hub_token","****","--token=****","+logger.api_key=****","--token","****","--pad_token","<p>","--lr","1e3"]}`
	if got := HideInJSON(text); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
