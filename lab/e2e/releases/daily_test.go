package releases

import (
	"fmt"
	"regexp"
	"strings"
)

const shopJob = `what:
  data: ` + here + `/day0
  steps: 20
  shards: 2
  users_per_shard: 4
  model: {preset: tiny, window: 16, init: normal, layers: 1, width: 16, dim: 16, item_hidden: 16}
  negatives: {in_batch: 16, random: 16}
how: {checkpoint: {every: 0, keep: 1}, deadlines: {hang: 1m}}
`

// writeShopLog writes an action for each of the hours from..to-1. Later hours have more items.
func (s *site) writeShopLog(name string, from, to int) {
	var text strings.Builder
	text.WriteString("user,time,item\n")
	for hour := from; hour < to; hour++ {
		fmt.Fprintf(&text, "u%d,%d,i%d\n", hour%37, 1704067200+hour*3600, (hour*hour/7+hour%37)%(20+hour/50))
	}
	s.writeFile(name, text.String())
}

// importFirstDay writes the data set of shopJob.
func (s *site) importFirstDay() {
	s.writeShopLog("day0.csv", 0, 1200)
	s.runCommand("data import day0.csv --out day0 --cut end")
}

// recordDailyLoop leaves an import, a data set with an added day, and a warm start on it with its
// terms. The log of the next day is there to add.
func (s *site) recordDailyLoop(r *record) {
	s.importFirstDay()
	s.writeShopLog("day1.csv", 1200, 1320)
	s.writeShopLog("day2.csv", 1320, 1440)
	s.runCommand("data add day0 day1.csv --out day1")
	s.writeFile("cold.yaml", shopJob)
	s.runCommand("local --job cold.yaml --dir " + here + "/cold")
	s.recordRuns(r, "warm", strings.Replace(shopJob, "/day0", "/day1\n  start: {from: "+here+"/cold}", 1))
	s.runCommand("checkpoint choose-terms warm --data day1")
	r.NextDay = s.addNextDay(s.TempDir())
}

// recordItemIDs leaves a model with learned item vectors, on a leave-one-out split.
func (s *site) recordItemIDs(r *record) {
	s.runCommand("data import day0.csv --out last --split leave-one-out")
	s.recordRuns(r, "ids", strings.NewReplacer("/day0", "/last", "window: 16", "window: 16, item_ids: true").Replace(shopJob))
}

// recordItemVectors leaves a data set with given item vectors, a model of it, and its embeddings.
func (s *site) recordItemVectors(r *record) {
	var lines strings.Builder
	for item := range 44 {
		fmt.Fprintf(&lines, `{"id": "i%d", "vector": [1, %d, %d, %d]}`+"\n", item, item%3-1, item%5-2, item%7-3)
	}
	s.writeFile("items.json", lines.String())
	s.runCommand("data import day0.csv --out described --cut end --vectors items.json")
	s.recordRuns(r, "given", strings.Replace(shopJob, "/day0", "/described", 1))
	s.runCommand(embedGiven)
}

const embedGiven = "embed given --data described --out embedded"

// useItemVectors resumes the model of recordItemVectors, and embeds into the release's folder.
func (s *site) useItemVectors(r *record, sameBits, sameClass bool) {
	s.runCommand("data check described")
	s.checkResumed(r, "given", sameBits)
	s.runCommand(embedGiven, fmt.Sprint("--full=", !sameClass))
}

// dataSize finds the size of a data set in the output of `data add`.
var dataSize = regexp.MustCompile(`\d+ users, \d+ items, \d+ actions`)

// addNextDay returns the size of the data set that it writes.
func (s *site) addNextDay(out string) string {
	return dataSize.FindString(s.runCommand("data add day1 day2.csv --out", out))
}

// continueDailyLoop resumes the warm start of a release, and goes through the next day.
func (s *site) continueDailyLoop(r *record, sameBits bool) {
	s.runCommand("data check day1")
	s.checkResumed(r, "warm", sameBits)
	if got := s.addNextDay("day2"); got != r.NextDay {
		s.Errorf("the next day has %q, had %q", got, r.NextDay)
	}
	s.runCommand("local --job cold.yaml --set what.data=day2 --start-from warm --dir next")
	s.runCommand("checkpoint choose-terms next --data day2")
	s.runCommand("embed --checkpoint warm --data day1 --out vectors")
}
