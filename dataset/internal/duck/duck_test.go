//go:build !lean

package duck

import (
	"slices"
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestTextsStayTexts(t *testing.T) {
	db, err := Open(t.Context(), Settings{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	const text = `it's "a"; -- \ b`
	got, err := db.QueryTexts(t.Context(), "SELECT "+QuoteName(text)+" FROM (SELECT "+QuoteText(text)+" AS "+QuoteName(text)+")")
	if err != nil || !slices.Equal(got, []string{text}) {
		t.Errorf("%q, %v", got, err)
	}
}
