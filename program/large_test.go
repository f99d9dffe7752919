package program

import (
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
)

// TestLargeGlobals: the faster checksums of large globals find each change, and no other one.
func TestLargeGlobals(t *testing.T) {
	const globals = `
rows = [[i / 7, str(i)] for i in range(2000)] + [np.random.default_rng(1)]
words = {str(i): i for i in range(2000)}
table = np.zeros((50, 50))
`
	openError := openErrors(t, pythontest.NumPy(t))
	for line, want := range map[string]string{
		"init.kept = rows[5][1]": "no error",
		"rows[1999][0] = 0.5":    "global variable rows",
		"rows[-1].random()":      "global variable rows",
		"words['7'] = 8":         "global variable words",
		"table[49, 49] = 1":      "global variable table",
	} {
		if got := openError(replaced(t, "    error =", "    "+line+"\n    error =") + globals); !strings.Contains(got, want) {
			t.Errorf("%s:\n got  %s\n want %s", line, got, want)
		}
	}
}
