package releases

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader/cluster/local"
	"github.com/ringleader-dev/ringleader/internal/loopback"
)

// kioskRankerJob may continue in any numerics class.
const kioskRankerJob = `what:
  data: ` + here + `/sets/day10
  task: rank
  steps: 200
  shards: 1
  users_per_shard: 16
  mixed: allow
  optimizer: {lr: 0.01}
  ranker: {past: 8, user: none, tower: none, width: 8, hidden: 8, cross: 0}
how: {checkpoint: {every: 0, keep: 1}, deadlines: {hang: 1m}}
`

// A server logs its pages with the wall clock, so the kiosk's log ends on the day of recording.
const (
	kioskDays  = 12 // before that day
	kioskUsers = 30
	dailyLogs  = " --daily-logs logs/actions --daily-requests logs/shown --until "
	windows    = " --windows click=1s"
)

func (s *site) findKioskDay(day int) time.Time {
	last, err := time.Parse(time.DateOnly, s.readFile("today"))
	noError(s.T, err)
	return last.AddDate(0, 0, day-kioskDays)
}

func (s *site) nameKioskDay(day int) string { return s.findKioskDay(day).Format(time.DateOnly) }

// writeKiosk writes the logs of a shop whose users mostly click what is cheap. From day 9 on, each
// day has files of its own.
func (s *site) writeKiosk() {
	s.writeFile("today", time.Now().UTC().Format(time.DateOnly))
	s.enterFolder("logs/actions")
	s.enterFolder("logs/shown")
	random := rand.New(rand.NewPCG(11, 12))
	files := map[string]string{}
	addRow := func(name, header string, row ...any) {
		if files[name] == "" {
			files[name] = header + "\n"
		}
		files[name] += strings.ReplaceAll(fmt.Sprintln(row...), " ", ",")
	}
	for item := range 20 {
		addRow("items", "item,title", fmt.Sprint("i", item), fmt.Sprint("kind", item/5))
	}
	for day := range kioskDays {
		part, midnight := "", s.findKioskDay(day).Unix()
		if day >= 9 {
			part = "/" + s.nameKioskDay(day)
		}
		for request := range 2 * kioskUsers {
			user, second := fmt.Sprint("u", request%kioskUsers), midnight+int64(request*1400)
			for place, number := range random.Perm(20)[:4] {
				item, price, click := fmt.Sprint("i", number), 1+random.IntN(9), 0
				if random.IntN(10) >= price {
					click = 1
					addRow("actions"+part, "user,time,item,action", user, second+20+int64(place), item, "click")
				}
				addRow("shown"+part, "user,time,item,position,click,price", user, second, item, place+1, click, price)
			}
		}
	}
	for name, rows := range files {
		s.writeFile("logs/"+name+".csv", rows)
	}
}

// recordServedLog leaves two data sets of version 5 with a ledger of erasures, a ranker with hourly
// counters that has stopped shortly before the end, and the served log of an experiment with it.
func (s *site) recordServedLog() {
	c := s.enterFolder("kiosk")
	c.writeKiosk()
	c.runCommand(`data import logs/actions.csv --out sets/imported --action action --positive click --items logs/items.csv
		--item-text title --requests logs/shown.csv --labels click --numbers price --holdout 0`,
		"--cut", c.nameKioskDay(5), "--rank-cut", c.nameKioskDay(8), "--rank-until", c.nameKioskDay(9))
	c.runCommand("data add sets/imported --out sets/day9" + dailyLogs + c.nameKioskDay(9))
	c.writeFile("erased.txt", "u7\n")
	c.runCommand("data add sets/day9 --erase-users erased.txt --out sets/day10" + dailyLogs + c.nameKioskDay(10))
	c.writeFile("ranker.yaml", kioskRankerJob)
	c.runCommand("local ranker.yaml --lanes 1 --stop-at 180 --dir " + here + "/ranker")
	c.serveExperiment()
	for _, name := range []string{"sets/imported", "logs/actions.csv", "logs/shown.csv"} {
		noError(s.T, os.RemoveAll(filepath.Join(c.dir, name)))
	}
}

// serveExperiment shows each user a page, of which every second one gets a click. A page counts
// only once the log has gone past its window, so a last one follows some seconds later.
func (s *site) serveExperiment() {
	addresses, err := loopback.FreeAddresses(1)
	noError(s.T, err)
	server := s.newCommand(s.Context(), `serve --data sets/day10 --clock data --deadline 60s
		--served pages --experiment trial --arm plain=none --arm ranked=ranker --listen`, addresses[0])
	server.Stderr = s.Output()
	noError(s.T, server.Start())
	client := http.Client{Timeout: limit, Transport: &http.Transport{DisableKeepAlives: true}}
	type page struct {
		Request string
		Items   []struct{ Item string }
	}
	post := func(path, body string) (p page, err error) {
		response, err := client.Post("http://"+addresses[0]+"/v1/"+path, "application/json", strings.NewReader(body))
		if err != nil {
			return p, err
		}
		defer response.Body.Close()
		if response.StatusCode != http.StatusOK {
			return p, fmt.Errorf("%s: status %d", body, response.StatusCode)
		}
		return p, json.NewDecoder(response.Body).Decode(&p)
	}
	const request = `{%s, "candidates": ["i1", "i8", "i13"], "count": 2, "features": {"price": [2, 8, 3]}}`
	noError(s.T, local.Poll(s.Context(), limit, "the server answers", func(context.Context) (bool, error) {
		_, err := post("recommend", fmt.Sprintf(request, `"actions": []`))
		return err == nil, nil
	}))
	click := func(user string, p page) {
		_, err := post("actions", fmt.Sprintf(`{%s, "request": %q, "actions": [{"item": %q, "action": "click"}]}`, user, p.Request, p.Items[0].Item))
		noError(s.T, err)
	}
	show := func(number int) (user string, p page) {
		user = fmt.Sprintf(`"user": "u%d"`, number)
		p, err := post("recommend", fmt.Sprintf(request, user))
		noError(s.T, err)
		return user, p
	}
	for number := 10; number < kioskUsers; number++ {
		if user, p := show(number); number%2 == 0 {
			click(user, p)
		}
	}
	closed := time.Now().Add(3 * time.Second)
	noError(s.T, local.Poll(s.Context(), limit, "the windows have closed", func(context.Context) (bool, error) { return time.Now().After(closed), nil }))
	click(show(3))
	noError(s.T, server.Process.Signal(os.Interrupt)) // so that it completes its files
	noError(s.T, server.Wait())
}

// continueServedLog is the sequel of recordServedLog.
func (s *site) continueServedLog() []string {
	c := s.enterFolder("kiosk")
	c.runCommand("data check sets/day9")
	c.runCommand("data check sets/day10")
	c.runCommand("checkpoint verify --all ranker")
	const (
		request = `{"user": "u3", "candidates": ["i1", "i11", "i12"], "features": {"price": %s}}`
		serve   = "--ranker ranker --data sets/day10 --clock data"
		totals  = `^\.(users|actions|ranking\.(requests|impressions))$`
	)
	observed := []string{
		c.runCommand("checkpoint digest ranker"),
		c.selectValues(c.runCommand("evaluate ranker --data sets/day10 --json"), `^\.(impressions|labels\[\d+\]\.positive)$`),
		fmt.Sprint(c.requestItems(serve, fmt.Sprintf(request, "[1, 5, 9]"))),
		fmt.Sprint(c.requestItems(serve, fmt.Sprintf(request, "[9, 5, 1]"))),
		c.selectValues(c.runCommand("experiment pages --json"+windows), `^\.(experiment|(labels\[\d+\]\.)?arms\[\d+\]\.(name|users|impressions))$`),
		c.selectValues(c.runCommand("data add sets/day10 --served pages --out served --json"+windows, "--until", c.nameKioskDay(kioskDays)), totals),
		// The ledger erases its user from the successors of an older data set too.
		c.selectValues(c.runCommand("data add sets/day9 --out day11 --json"+dailyLogs+c.nameKioskDay(11)), totals),
		c.selectValues(c.runCommand("local --lanes 1 --resume ranker --json=- --dir "+here+"/ranker"), `^\.generations\[0\]\.first_step$`),
	}
	c.runCommand("local ranker.yaml --lanes 1 --set what.data=day11 --stop-at 5 --dir next")
	return observed
}
