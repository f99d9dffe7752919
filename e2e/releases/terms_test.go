package releases

import (
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// On news, terms that version 0.7 has stored keep their recall until they are chosen again.
func TestReleasedTermsOnNews(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	old, today := shareFolder(t)
	old.binary = buildRelease(t, version07)
	old.importNews("data")
	old.writeFile("job.yaml", "what: {data: data, steps: 1, shards: 1, model: {preset: tiny}}\nhow: {deadlines: {hang: 1m}}")
	old.runCommand("local job.yaml --dir run")
	const choose = "checkpoint choose-terms run --data data"
	warnsOfLeak := func() bool {
		return strings.Contains(today.runCommand("evaluate run --data data --no-baselines"), "chosen on days of evaluated targets")
	}
	before := warnsOfLeak()
	old.runCommand(choose)
	if after := warnsOfLeak(); before || !after {
		t.Errorf("note about terms that know the targets: %t without stored terms, %t with them", before, after)
	}
	recall := func(s *site) string {
		_, row, _ := strings.Cut(s.runCommand("evaluate run --data data --no-baselines"), "\nmodel ")
		return strings.Fields(row)[0]
	}
	if got, want := recall(today), recall(old); got != want {
		t.Errorf("recall %s, with the release %s", got, want)
	}
	if text := today.runCommand(choose); !strings.Contains(text, "of the last 6 h") || recall(today) != "1.0000" {
		t.Errorf("recall %s after\n%s", recall(today), text)
	}
}
