package spelling

import (
	"strings"
	"testing"
)

func TestFindName(t *testing.T) {
	for _, c := range []struct{ id, stored, want string }{
		{"17.0", "17 a.b", "17"}, {"17", "3 17.0", "17.0"}, {"-17.00", "-17.0", "-17.0"},
		{"17.0", "17 17.0", "17.0"}, {"17.0", "17 3.1", "17.0"}, {"017.0", "17", "017.0"},
		{"17.000", "17", "17.000"}, {"17", "17.000 1234.000", "17"}, {"A", "a", "A"},
	} {
		if got := FindName(c.id, strings.Fields(c.stored)); got != c.want {
			t.Errorf("%q among %q: %q, want %q", c.id, c.stored, got, c.want)
		}
	}
}

func TestFindType(t *testing.T) {
	types := []string{"buy", "5", "p", "Buy", "view", "4.5"}
	positive := []bool{true, true, true, false, false, false}
	for name, want := range map[string]string{"BUY": "buy", " view ": "view", "Buy": "Buy", "5.0": "5", "P": "P", "VIEW": "VIEW"} {
		if got := FindType(name, types, positive); got != want {
			t.Errorf("%q: %q, want %q", name, got, want)
		}
	}
}

func TestPaddingIsIgnored(t *testing.T) {
	for id, want := range map[string]string{" 7.0 ": "7", "a ": "a", " b": " b", " ": " "} {
		if got := FindName(id, []string{"7", "a", "b", " b"}); got != want {
			t.Errorf("%q: %q, want %q", id, got, want)
		}
	}
}
