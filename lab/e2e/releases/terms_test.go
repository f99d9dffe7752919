package releases

import (
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// On news, terms that version 0.7 has stored keep their recall until they are chosen again. The
// archive has the data set, the run with its terms, and the recall that 0.7 has printed.
func TestRecordedTermsOnNews(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	s := newSite(t, buildToday(t), unpack(t, "cabb23f5-terms"), pythontest.NumPy(t))
	const evaluate = "evaluate run --data data --no-baselines --waive trained-days"
	readRecall := func(report string) string {
		_, row, _ := strings.Cut(report, "\nmodel ")
		return strings.Fields(row)[0]
	}
	report := s.runCommand(evaluate)
	if !strings.Contains(report, "chosen on days of evaluated targets") {
		t.Errorf("expected a note about terms that know the targets:\n%s", report)
	}
	if got, want := readRecall(report), readRecall(s.readFile("evaluation.txt")); got != want {
		t.Errorf("recall %s, with the release %s", got, want)
	}
	chosen := s.runCommand("checkpoint choose-terms run --data data")
	if recall := readRecall(s.runCommand(evaluate)); !strings.Contains(chosen, "of the last 6 h") || recall != "1.0000" {
		t.Errorf("recall %s after\n%s", recall, chosen)
	}
}
