package program

import (
	"testing"

	"github.com/ringleader-dev/ringleader/internal/printable"
)

// TestNameOfAPartOutlastsItsSecret: a renewed login may have its fields in another order.
func TestNameOfAPartOutlastsItsSecret(t *testing.T) {
	for login, password := range map[string]string{
		`{"password": "Kestrel7712abcd", "user": "bobby"}`: "Kestrel7712abcd",
		`{"user": "bobby", "password": "Heron8812new"}`:    "Heron8812new",
	} {
		s := &streamOpening{loader: loader{options: &Options{redactor: printable.NewRedactor([]string{"LOGIN=" + login})}}}
		if got, want := s.hideInPart(`("db/day1", "`+password+`", "eu")`), `("db/day1", "****", "eu")`; got != want {
			t.Errorf("with the login %s, the name is %s, want %s", login, got, want)
		}
	}
}
