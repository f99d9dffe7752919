package cli

import (
	"slices"
	"strings"
	"testing"
)

// TestFittedTable: at each width, all lines fit and every word of the table is still there.
func TestFittedTable(t *testing.T) {
	rows := [][]string{
		{"JOB", "OWNER", "KEY", "REASON"},
		{"job-1", "ada", "nächtlich", "it waits for two more workers of its numerics class"},
		{"job-2", "ada", "tune:lr=0.01", "finished"},
	}
	for width := 20; width <= 100; width++ {
		var out strings.Builder
		if err := printFitted(&out, rows, []string{"REASON", "OWNER", "KEY"}, width); err != nil {
			t.Fatal(err)
		}
		lines := strings.Split(strings.TrimSpace(out.String()), "\n")
		isTooWide := slices.ContainsFunc(lines, func(line string) bool { return len([]rune(line)) > width })
		words := strings.Fields(strings.Join(slices.Concat(rows[1:]...), " "))
		lacksWord := slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(out.String(), word) })
		if isTooWide || lacksWord || width == 100 && len(lines) != len(rows) {
			t.Errorf("in %d columns:\n%s", width, &out)
		}
	}
}

func TestFittedTableWithoutAMinorColumn(t *testing.T) {
	rows := [][]string{{"WORKER", "HOST"}, {"w0", "gpu0"}, {"w1", "gpu1"}}
	var out strings.Builder
	if err := printFitted(&out, rows, []string{"TRANSPORT", "HOST"}, 8); err != nil {
		t.Fatal(err)
	}
	if !strings.HasPrefix(out.String(), "WORKER\nw0\n") {
		t.Errorf("expected the host below its row:\n%s", out.String())
	}
}
