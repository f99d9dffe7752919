package printable

import (
	"encoding/json"
	"strings"
	"testing"
)

func writeBytewise(text string) string {
	var out strings.Builder
	w := &Writer{To: &out}
	for i := range len(text) {
		_, _ = w.Write([]byte{text[i]})
	}
	return out.String()
}

func TestWriter(t *testing.T) {
	const orders = "\x1b[2J\r\a\x7f\u009b\u202e"
	for text, want := range map[string]string{
		"größe\t1\u00a0000 👩‍💻\n": "größe\t1\u00a0000 👩‍💻\n",
		orders:                    `\x1b[2J\r\a\u007f\u009b\u202e`,
		"\x9b\xc3x":               `\x9b\xc3x`,
	} {
		if got := writeBytewise(text); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
	encoded, _ := json.Marshal(orders)
	var got string
	if err := json.Unmarshal([]byte(writeBytewise(string(encoded))), &got); err != nil || got != orders {
		t.Errorf("through JSON: %q, %v", got, err)
	}
}

func TestHideCredentials(t *testing.T) {
	for text, want := range map[string]string{
		"a @ https://ada:pw@host/a.whl":                    "a @ https://****@host/a.whl",
		"git+https://ghp_1@host/a.git@v1":                  "git+https://****@host/a.git@v1",
		`"postgres://ada:p@ss@db:5432/x"`:                  `"postgres://****@db:5432/x"`,
		"s3://AKIA:ab/cd+e@bucket/run":                     "s3://****@bucket/run",
		"https://h/a?X-Amz-Signature=12&x=1&sig=3":         "https://h/a?X-Amz-Signature=****&x=1&sig=****",
		`{"u":"https://h/a?x=1\u0026private_token=2\n"}`:   `{"u":"https://h/a?x=1\u0026private_token=****\n"}`,
		"git+ssh://git@host/a.git@v1":                      "",
		"git+https://host:8443/a.git@v1":                   "",
		"http://[::1]:80/a@b":                              "",
		"https://reader:${PASSWORD}@host/simple":           "",
		"file:///runs/a@b, mail to ada@example.org":        "",
		"https://host/jobs?pad_tokens=3 and ada:x@nowhere": "",
	} {
		if want == "" {
			want = text
		}
		if got := HideCredentials(text); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
}
