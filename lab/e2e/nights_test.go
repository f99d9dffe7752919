package e2e

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

const (
	keptDays     = 10
	releaseEvery = 2 // days; each taste then gets a release, which sells only until the next one
)

// nights runs examples/schedulers/nightly.sh on a shop, and keeps its own books.
type nights struct {
	*shop
	environment     []string
	catalogue       string
	retired, erased []string
	added           []string // names of logs, as the script has reported them
}

func nameRelease(day, taste int) string { return fmt.Sprintf("new-%d-%d", day/releaseEvery, taste) }

// writeDay writes a day's log, and announces the next day's releases in the catalogue.
func (n *nights) writeDay(day int) {
	rows := ""
	for k := range 60 {
		user := (day*67 + k) % 200
		rows += fmt.Sprintf("c%d,%d,%s,buy,%d\n", user, shopTime(day).Unix()+int64(1000*k+1), nameRelease(day, user%5), user%5)
	}
	n.writeLog(day, rows)
	for taste := range 5 {
		n.catalogue += fmt.Sprintf("%s,%d\n", nameRelease(day+1, taste), taste)
	}
	noError(n.T, os.WriteFile(n.path("items.csv"), []byte("item,taste\n"+n.catalogue), 0o644))
}

func (n *nights) runScript(day int, steps ...string) {
	cmd := exec.CommandContext(n.Context(), "../../examples/schedulers/nightly.sh", append([]string{n.job, shopDay(day)}, steps...)...)
	cmd.Env = append(os.Environ(), n.environment...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		n.Fatalf("night %d: %v\n%s", day, err, out)
	}
	for line := range strings.Lines(string(out)) {
		if _, names, found := strings.Cut(line, " to add:"); found {
			n.added = append(n.added, strings.Fields(names)...)
		}
	}
}

// recall retires an item and erases a user, in a data set of the given name.
func (n *nights) recall(day int, name string) {
	item := fmt.Sprint("s", day%60)
	user := fmt.Sprint("c", day%200)
	noError(n.T, os.WriteFile(n.path("items.txt"), []byte(item), 0o644))
	noError(n.T, os.WriteFile(n.path("users.txt"), []byte(",user\r\n0,"+user), 0o644))
	mustRun(n.T, "data", "add", n.path("current-data"), "--retire-items", n.path("items.txt"), "--erase-users", n.path("users.txt"), "--out", n.path("data", name))
	n.publish("current-data", n.path("data", name))
	n.retired = append(n.retired, item)
	n.erased = append(n.erased, user)
}

// checkActions compares the published data set with the rows of the logs.
func (n *nights) checkActions(t *testing.T, day int) {
	m := openData(t, n.path("current-data")).Meta()
	var expected int64
	for past := day - keptDays; past <= day; past++ {
		for _, row := range strings.Fields(readFile(t, n.path("logs", shopDay(past)+".csv")))[1:] {
			fields := strings.Split(row, ",")
			seconds, _ := strconv.ParseInt(fields[1], 10, 64)
			if seconds > m.LastMS/1000-keptDays*86400 && !slices.Contains(n.erased, fields[0]) {
				expected++
			}
		}
	}
	if m.Actions != expected || len(n.added) != day+1 || len(slices.Compact(slices.Sorted(slices.Values(n.added)))) != day+1 {
		t.Errorf("%d actions from the logs %v; expected %d, and each log once", m.Actions, n.added, expected)
	}
}

// checkLists asks a server for the lists of all users.
func (n *nights) checkLists(t *testing.T, day int) {
	url := startServer(t, n.path("current"), "--data", n.path("current-data"), "--embeddings", n.path("vectors"), "--drain", "0s", "--deadline", "1m")
	var places, dead, announced int
	for u := range 200 {
		user := fmt.Sprint("c", u)
		r, err := recommend(url, fmt.Sprintf(`{"user": %q, "skip_seen": %t}`, user, u%2 == 0))
		noError(t, err)
		if (r.status == http.StatusNotFound) != slices.Contains(n.erased, user) {
			t.Errorf("%s has the status %d, and %v are erased", user, r.status, n.erased)
		}
		for _, x := range r.Items {
			places++
			if slices.Contains(n.retired, x.Item) {
				t.Errorf("%s gets the retired item %s", user, x.Item)
			}
			var release int
			if _, err := fmt.Sscanf(x.Item, "new-%d-", &release); err != nil {
				continue
			}
			if release*releaseEvery > day {
				announced++
			} else if (release+1)*releaseEvery <= day-keptDays {
				dead++
			}
		}
	}
	t.Logf("of %d places, long-dead items have %d, and releases without an action %d", places, dead, announced)
	// The score needs some releases in the log before it expects much of the next one.
	if 50*dead >= places || day > keptDays && (day+1)%releaseEvery == 0 && announced == 0 {
		t.Error("expected under 2 % for long-dead items, and some places for the releases")
	}
}

// TestNights has releases, recalls, erasures, a missed night and a repeated one. NIGHTS=60 makes it
// longer.
func TestNights(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	last, _ := strconv.Atoi(os.Getenv("NIGHTS"))
	d := startCoordinator(t)
	d.startWorker("w0", "cpu")
	n := &nights{shop: newShop(t)}
	n.environment = []string{
		"PATH=" + filepath.Dir(program) + ":" + os.Getenv("PATH"), "SHOP=" + n.dir, "PAUSE=0",
		fmt.Sprintf("ADD_FLAGS=--keep-days %d --items %s", keptDays, n.path("items.csv")),
		"RINGLEADER_COORDINATORS=" + d.flags[1], "RINGLEADER_TOKEN_FILE=" + d.flags[3],
	}
	for day := 1; day <= max(last, 15); day++ {
		n.writeDay(day)
		switch day % 14 {
		case 2:
			n.recall(day, "0-recall-"+shopDay(day))
		case 4:
			n.recall(day, shopDay(day))
		case 5:
			continue
		case 7: // the recall overtakes the night, whose first data set is never published
			published := len(n.added)
			n.runScript(day, "add", "train", "embed")
			n.added = n.added[:published]
			n.recall(day, "recall-"+shopDay(day))
			n.runScript(day, "train", "publish")
		case 9:
			n.runScript(day)
		}
		n.runScript(day)
		t.Run(shopDay(day), func(t *testing.T) {
			n.checkActions(t, day)
			n.checkLists(t, day)
		})
	}
}

// TestRankerAfterAdding serves a ranker that reads a model's embeddings, on a catalogue that has
// gained an item of a new interest.
func TestRankerAfterAdding(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	s := newShop(t)
	write := func(name, text string) string {
		noError(t, os.WriteFile(s.path(name), []byte(text), 0o644))
		return s.path(name)
	}
	shown := "user,time,item,click\n"
	for k := range 1200 {
		shown += fmt.Sprintf("c%d,%d,s%d,%d\n", k/3%200, shopTime(-9).Unix()+int64(k/3*1800), k*7%60, k%3/2)
	}
	mustRun(t, append([]string{"data", "import", s.path("logs"), "--out", s.path("shown"), "--cut", shopDay(-10),
		"--requests", write("shown.csv", shown), "--labels", "click", "--rank-cut", shopDay(-3), "--rank-until", shopDay(0)}, shopColumns...)...)
	finder, _ := runLocal(t, s.job, "--set", "what.data="+s.path("shown"))
	mustRun(t, "data", "add-vectors", s.path("shown"), "--checkpoint", finder, "--out", s.path("embedded"))
	ranker, _ := runLocal(t, write("rank.yaml", "what: {data: embedded, task: rank, steps: 4, shards: 1, users_per_shard: 8, ranker: {user: pinnerformer}}\n"+
		"how: {deadlines: {hang: 1m}}"))

	launch := s.writeLog(1, fmt.Sprintf("newcomer,%d,hit,buy,9\n", shopTime(1).Unix()))
	mustRun(t, "data", "add", s.path("embedded"), launch, "--retire-items", write("items", "s1"), "--erase-users", write("users", "c2"), "--out", s.data(1))
	mustRun(t, "data", "add", s.data(1), s.writeLog(2, ""), "--keep-days", "20", "--out", s.data(2))
	mustRun(t, "data", "check", s.data(2))
	flags := []string{"--ranker", ranker, "--data", s.data(2), "--towers-only", "--drain", "0s", "--deadline", "1m", "--blocked-items", write("blocked", "s3")}
	url := startServer(t, append(flags, finder)...)
	r, err := recommend(url, `{"user": "newcomer", "candidates": ["s1", "s3", "hit"]}`)
	if err != nil || len(r.Items) != 1 || r.Items[0].Item != "hit" {
		t.Errorf("%+v, %v; expected only the new item", r, err)
	}
	if r, err := recommend(url, `{"user": "c2"}`); r.status != http.StatusNotFound {
		t.Errorf("the erased user gets %+v, %v", r, err)
	}
	noError(t, os.Rename(write("next", "hit"), s.path("blocked")))
	for len(r.Items) > 0 { // the server's time limit ends the wait with an error
		r, err = recommend(url, `{"user": "newcomer", "candidates": ["hit"]}`)
		if err != nil || r.status != http.StatusOK {
			t.Fatalf("wait for the new file of blocked items: %+v, %v", r, err)
		}
	}
	other, _ := runLocal(t, s.job, "--set", "what.data="+s.data(2))
	// The data set has the ranker's own copy of the first model, so another one can find the items.
	const page = `{"user": "newcomer", "candidates": ["s4", "s5"]}`
	want, err := recommend(url, page)
	noError(t, err)
	got, err := recommend(startServer(t, append(flags, other)...), page)
	if err != nil || len(got.Items) != 2 || !slices.Equal(got.Items, want.Items) {
		t.Errorf("beside another retrieval model the ranker gives %+v, %v; expected %+v", got, err, want)
	}
}
