package releases

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
)

// boutiqueRankerJob may continue in any numerics class.
const boutiqueRankerJob = `what:
  data: ` + here + `/day28
  task: rank
  steps: 300
  shards: 1
  users_per_shard: 16
  mixed: allow
  optimizer: {lr: 0.01}
  ranker: {past: 8, tower: mean, width: 8, hidden: 8, cross: 1}
how: {checkpoint: {every: 0, keep: 1}, deadlines: {hang: 1m}}
`

// writeBoutique writes 30 days of a shop whose users mostly click what is cheap. Days 28 and 29
// have files of their own.
func (s *site) writeBoutique() {
	const newYear, day = 1704067200, 86400
	random := rand.New(rand.NewPCG(9, 10))
	files := map[string]*strings.Builder{}
	addRow := func(name, header string, row ...any) {
		if files[name] == nil {
			files[name] = &strings.Builder{}
			fmt.Fprintln(files[name], header)
		}
		files[name].WriteString(strings.ReplaceAll(fmt.Sprintln(row...), " ", ","))
	}
	for item := range 40 {
		addRow("items.csv", "item,title,brand", fmt.Sprint("i", item), fmt.Sprint("kind", item/10), fmt.Sprint("b", item%3))
	}
	for request := range 1800 {
		user, second := fmt.Sprint("u", request%100), newYear+random.IntN(30*day-60)
		suffix := ".csv"
		if date := (second - newYear) / day; date >= 28 {
			suffix = fmt.Sprint(date, suffix)
		}
		device := []string{"ios", "web"}[random.IntN(2)]
		for place, number := range random.Perm(40)[:4] {
			item, price, click := fmt.Sprint("i", number), 1+random.IntN(9), 0
			if random.IntN(10) >= price {
				click = 1
				addRow("log"+suffix, "user,time,item", user, second+20+place, item)
			}
			addRow("shown"+suffix, "user,time,item,click,price,device", user, second, item, click, price, device)
		}
	}
	for name, rows := range files {
		s.writeFile(name, rows.String())
	}
}

// recordFeatures leaves a data set of version 4, with impressions, their features and a copy of
// PinnerFormer, to which a day was added. Its ranker has stopped shortly before the end.
func (s *site) recordFeatures() {
	c := s.enterFolder("boutique")
	c.writeBoutique()
	c.runCommand(`data import log.csv --out imported --items items.csv --item-text title --requests shown.csv --labels click
		--numbers price --categories device,brand --cut 2024-01-11 --rank-cut 2024-01-24 --rank-until 2024-01-29`)
	c.writeFile("former.yaml", strings.Replace(shopJob, "/day0", "/imported", 1))
	c.runCommand("local former.yaml --lanes 1 --dir " + here + "/former")
	c.runCommand("data add-vectors imported --checkpoint former --out ranking")
	c.writeFile("erased.txt", "u7\n")
	c.runCommand("data add ranking log28.csv --requests shown28.csv --erase-users erased.txt --out day28")
	c.writeFile("ranker.yaml", boutiqueRankerJob)
	c.runCommand("local ranker.yaml --lanes 1 --stop-at 280 --dir " + here + "/ranker")
	for _, name := range []string{"imported", "ranking", "log.csv", "shown.csv", "log28.csv", "shown28.csv"} {
		noError(s.T, os.RemoveAll(filepath.Join(c.dir, name)))
	}
}

// continueFeatures is the sequel of recordFeatures.
func (s *site) continueFeatures() []string {
	c := s.enterFolder("boutique")
	c.runCommand("data check day28")
	c.runCommand("checkpoint verify --all ranker")
	const request = `{"user": "u3", "time_ms": 1706572800000, "candidates": ["i1", "i31", "i32"],
		"features": {"device": "ios", "price": %s}}`
	observed := []string{
		c.runCommand("checkpoint digest ranker"),
		c.selectValues(c.runCommand("evaluate ranker --data day28 --json"), `^\.(impressions|labels\[\d+\]\.positive)$`),
		fmt.Sprint(c.requestItems("--ranker ranker --data day28", fmt.Sprintf(request, "[1, 5, 9]"))),
		fmt.Sprint(c.requestItems("--ranker ranker --data day28", fmt.Sprintf(request, "[9, 5, 1]"))),
		c.selectValues(c.runCommand("local --lanes 1 --resume ranker --json=- --dir "+here+"/ranker"), `^\.generations\[0\]\.first_step$`),
		dataSize.FindString(c.runCommand("data add day28 log29.csv --requests shown29.csv --rank-cut end --out day29")),
	}
	c.runCommand("local ranker.yaml --lanes 1 --set what.data=day29 --stop-at 5 --dir next")
	c.runCommand("recommend former --ranker ranker --data day29 --count 3 --out lists")
	return observed
}
