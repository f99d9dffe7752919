package releases

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// On news, terms that the release has stored keep their recall until they are chosen again.
func TestReleasedTermsOnNews(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	old, today := shareFolder(t)
	random, rows := rand.New(rand.NewPCG(1, 2)), []string{"user,time,item"}
	for i := range 6000 { // ten new items each day
		second := random.IntN(5 * 86400)
		rows = append(rows, fmt.Sprintf("u%d,%d,i%d", i%400, 1704067200+second, second/86400*10+random.IntN(10)))
	}
	old.writeFile("log.csv", strings.Join(rows, "\n"))
	old.writeFile("job.yaml", "what: {data: data, steps: 1, shards: 1, model: {preset: tiny}}\nhow: {deadlines: {hang: 1m}}")
	old.runCommand("data import log.csv --out data --holdout 0.4 --cut 2024-01-05T12:00:00Z --eval-days 0.5")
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
