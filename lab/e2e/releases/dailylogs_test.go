package releases

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

const marketRankerJob = `what:
  data: ` + here + `/market0
  task: rank
  steps: 20
  shards: 1
  users_per_shard: 8
  ranker: {user: none, past: 8, tower: mean, width: 8, hidden: 8, cross: 1}
how: {checkpoint: {every: 0, keep: 1}, deadlines: {hang: 1m}}
`

// writeMarket writes the actions and impressions of the first quarter of 2024, and daily logs for
// four days of April. The item "dead" has actions only on the first day, and "fresh" has none.
func (s *site) writeMarket() {
	const newYear, day, quarter, header = 1704067200, 86400, 91, "user,time,item,action\n"
	random := rand.New(rand.NewPCG(7, 8))
	drawItem := func(user int) int { return user%4*15 + random.IntN(1+random.IntN(15)) }
	drawActions := func(count, firstDay, days int) string {
		var rows strings.Builder
		for i := range count {
			second := newYear + firstDay*day + random.IntN(days*day)
			fmt.Fprintf(&rows, "u%d,%d,i%d,%s\n", i%200, second, drawItem(i), []string{"buy", "view"}[random.IntN(2)])
		}
		return rows.String()
	}
	s.writeFile("market.csv", header+drawActions(4800, 0, quarter)+fmt.Sprintf("u0,%d,dead,buy\nu1,%[1]d,dead,buy\n", newYear))
	noError(s.T, os.Mkdir(filepath.Join(s.dir, "april"), 0o755))
	for i := range 4 {
		s.writeFile(fmt.Sprintf("april/2024-04-%02d.csv", i+1), header+drawActions(40, quarter+i, 1))
	}
	shown := []string{"user,time,item,click"}
	for user := range 100 {
		for _, date := range []int{72, 77, 86} {
			for place, click := range []int{1, 0, 0} {
				shown = append(shown, fmt.Sprintf("u%d,%d,i%d,%d", user, newYear+date*day+user, drawItem(user+place), click))
			}
		}
	}
	s.writeFile("market-shown.csv", strings.Join(shown, "\n"))
	items := "item,title\ndead,kind3\n"
	for i := range 60 {
		items += fmt.Sprintf("i%d,kind%d model%d\n", i, i/15, i)
	}
	s.writeFile("market-items.csv", items)
	s.writeFile("market-more.csv", items+"fresh,kind3\n")
}

// recordDailyLogs leaves the data set "market", which has kept its impressions through two nights,
// and records its daily logs and its imported and restored items. The log of 2 April has come late.
func (s *site) recordDailyLogs() {
	s.writeMarket()
	s.runCommand(`data import market.csv --out market0 --action action --positive buy --holdout 0.3 --cut 2024-03-10
		--items market-items.csv --item-text title
		--requests market-shown.csv --labels click --rank-cut 2024-03-24 --rank-until 2024-03-30`)
	s.writeFile("market.yaml", strings.Replace(shopJob, "/day0", "/market0", 1))
	s.writeFile("market-ranker.yaml", marketRankerJob)
	s.runCommand("local market.yaml --lanes 1 --dir " + here + "/market-model")
	s.runCommand("local market-ranker.yaml --lanes 1 --dir " + here + "/market-ranker")

	const late = "april/2024-04-02.csv"
	lateLog := s.readFile(late)
	noError(s.T, os.Remove(filepath.Join(s.dir, late)))
	s.writeFile("market-retired.txt", "i45\ni46\n")
	s.writeFile("market-restored.txt", "i46\n")
	between := s.TempDir()
	s.runCommand("data add market0 --daily-logs april --until 2024-04-01 --retire-items market-retired.txt --out", between)
	s.runCommand(`data add --daily-logs april --until 2024-04-03 --restore-items market-restored.txt
		--items market-more.csv --keep-days 80 --out market`, between)
	s.writeFile(late, lateLog)
	s.runCommand("embed market-model --data market --out market-vectors")
}

// continueDailyLogs is the sequel of recordDailyLogs.
func (s *site) continueDailyLogs() []string {
	s.runCommand("data check market")
	s.writeFile("pandas.csv", ",user\n0,u5\n")
	s.writeFile("blocked.txt", "i47\n")
	added := s.runCommand("data add market --daily-logs april --until 2024-04-04 --erase-users pandas.csv --out market-next")
	const (
		ranker     = "--data market --blocked-items blocked.txt --ranker market-ranker"
		model      = "--data market --blocked-items blocked.txt --embeddings market-vectors market-model"
		candidates = `{"user": "u7", "candidates": ["i45", "i46", "i47", "i0", "dead", "fresh"]}`
	)
	observed := []string{
		dataSize.FindString(added),
		fmt.Sprint(s.requestItems(model, candidates)),
		fmt.Sprint(s.requestItems(model, `{"user": "u7", "skip_actions": ["buy"], "count": 3}`)),
		// Similar items have nearly equal scores, whose order may depend on the processor.
		fmt.Sprint(slices.Sorted(slices.Values(s.requestItems(ranker, candidates)))),
	}
	observed = append(observed, s.describeImpressions())
	for _, name := range []string{"logs", "imported", "restored", "entered"} {
		observed = append(observed, s.selectValues(s.readFile("market-next/growth/"+name+".json"), ".*"))
	}
	return observed
}

// describeImpressions returns the counts of the impressions of "market-next", and what the rankers
// of "market" read of them. The values have the names that they have in "market".
func (s *site) describeImpressions() string {
	var meta struct {
		Ranking map[string]any `json:"ranking"`
	}
	noError(s.T, json.Unmarshal([]byte(s.readFile("market-next/dataset.json")), &meta))
	if archive, isConverted := meta.Ranking["archive"].(map[string]any); isConverted {
		meta.Ranking["counters"] = archive["former_encoding"].(map[string]any)["counters"]
	}
	// Before 0.13, a data set that had gained days described its impressions in a file of its own.
	var described any = meta
	if _, err := os.Stat(filepath.Join(s.dir, "market/growth/ranking.json")); err == nil {
		described = meta.Ranking
	}
	text, err := json.Marshal(described)
	noError(s.T, err)
	return s.selectValues(string(text), `^(\.ranking)?\.(impressions|requests|labels|counters)`)
}
