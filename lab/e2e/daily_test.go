package e2e

import (
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// The shop has 200 customers of 5 tastes, each with 12 products. Day 0 is the last of the import.
const (
	shopDays    = 30
	shopActions = 150 // a day
)

func shopTime(day int) time.Time { return time.Date(2024, 3, 1+day, 0, 0, 0, 0, time.UTC) }
func shopDay(day int) string     { return shopTime(day).Format(time.DateOnly) }

// shop is a folder as examples/schedulers/nightly.sh describes it, with day 0 published.
type shop struct {
	*testing.T
	dir, job string
}

func (s *shop) path(names ...string) string { return filepath.Join(s.dir, filepath.Join(names...)) }
func (s *shop) data(day int) string         { return s.path("data", shopDay(day)) }
func (s *shop) run(day int) string          { return s.path("runs", shopDay(day)) }

var shopColumns = []string{"--action", "kind", "--positive", "buy", "--item-text", "'taste' || taste", "--interest", "taste"}

func newShop(t *testing.T) *shop {
	t.Helper()
	s := &shop{T: t, dir: t.TempDir()}
	s.job = s.path("daily.yaml")
	noError(t, os.Mkdir(s.path("logs"), 0o777))
	for day := 1 - shopDays; day <= 0; day++ {
		s.writeLog(day, "")
	}
	mustRun(t, append([]string{"data", "import", s.path("logs"), "--out", s.data(0), "--cut", "end", "--holdout", ".3"}, shopColumns...)...)
	text := fmt.Sprintf("name: shop\nwhat: {data: %s, steps: 8, shards: 4, model: {preset: tiny}}\nhow: {deadlines: {hang: 20s}}\n", s.data(0))
	noError(t, os.WriteFile(s.job, []byte(text), 0o644))
	mustRun(t, "local", "--job", s.job, "--dir", s.run(0))
	s.publish("current-data", s.data(0))
	s.publish("current", s.run(0))
	return s
}

// writeLog writes the log of a day, with further rows, and returns its name.
func (s *shop) writeLog(day int, more string) string {
	rng, text := rand.New(rand.NewPCG(uint64(day), 1)), "user,time,item,kind,taste\n"
	for k := range shopActions {
		user := rng.IntN(200)
		text += fmt.Sprintf("c%d,%d,s%d,%s,%d\n", user, shopTime(day).Unix()+int64(500*k), user%5*12+rng.IntN(12),
			[]string{"buy", "view"}[rng.IntN(2)], user%5)
	}
	file := s.path("logs", shopDay(day)+".csv")
	noError(s.T, os.WriteFile(file, []byte(text+more), 0o644))
	return file
}

func (s *shop) publish(link, target string) {
	noError(s.T, os.Symlink(target, s.path("next")))
	noError(s.T, os.Rename(s.path("next"), s.path(link)))
}

// addLaunch adds day 1, on which many customers of taste 0 buy a new product, and one shares it.
func (s *shop) addLaunch() {
	rows := fmt.Sprintf("c5,%d,hit,share,0\n", shopTime(1).Unix()+7)
	for user := 5; user < 200; user += 5 {
		rows += fmt.Sprintf("c%d,%d,hit,buy,0\n", user, shopTime(1).Unix()+int64(user))
	}
	mustRun(s.T, "data", "add", s.data(0), s.writeLog(1, rows), "--out", s.data(1))
}

// TestStartFrom: the bits of a warm start depend on the job, not on the workers or on the way of
// the submission.
func TestStartFrom(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	s := newShop(t)
	s.addLaunch()
	flags := []string{"--set", "what.data=" + s.data(1), "--start-from", s.run(0)}
	alone, _ := runLocal(t, s.job, flags...)
	faulted, _ := runLocal(t, s.job, append(flags, "--workers", "2", "--fault", "kill:worker:1@3")...)
	want := digestOf(t, alone)
	if got := digestOf(t, faulted); got != want {
		t.Errorf("state digest %s with a kill, %s without", got, want)
	}
	mustRun(t, "data", "audit", faulted)

	address := findFreeAddress(t)
	d := startCoordinator(t, "--http", address)
	d.startWorker("w0", "cpu")
	body := fmt.Sprintf(`{"job": {"what": {"data": %q, "steps": 8, "shards": 4, "model": {"preset": "tiny"}, "start": {"from": %q}},
		"how": {"store": %q, "deadlines": {"hang": "20s"}}}}`, s.data(1), s.path("current"), s.run(1))
	request, err := http.NewRequestWithContext(t.Context(), "POST", "http://"+address+"/v1/jobs", strings.NewReader(body))
	noError(t, err)
	token := mustRun(t, "token", "issue", "--role", "submitter", "--name", "ci", "--token-file", d.flags[3])
	request.Header = http.Header{"Authorization": {"Bearer " + strings.TrimSpace(token)}, "Idempotency-Key": {"warm"}, "Content-Type": {"application/json"}}
	answer, err := http.DefaultClient.Do(request)
	noError(t, err)
	text, _ := io.ReadAll(answer.Body)
	if noError(t, answer.Body.Close()); answer.StatusCode != http.StatusCreated {
		t.Fatalf("status %d: %s", answer.StatusCode, text)
	}
	mustRun(t, append([]string{"job", "watch", "warm"}, d.flags...)...)
	if text := mustRun(t, append([]string{"job", "show", "warm", "--json"}, d.flags...)...); !strings.Contains(text, s.run(0)+"/store/step-") {
		t.Errorf("the job does not name the checkpoint behind the link: %s", text)
	}
	if got := digestOf(t, s.run(1)); got != want {
		t.Errorf("state digest %s over HTTP, %s with local", got, want)
	}

	mustRun(t, append([]string{"data", "import", s.path("logs"), "--out", s.path("again")}, shopColumns...)...)
	for cause, set := range map[string]string{
		"other item vectors": "what.data=" + s.path("again"), `no tensor "blocks.1.`: "what.model.layers=2",
		"what.start.state is": "what.start.state=0123456789abcdef",
	} {
		_, stderr, err := runProgram(t, "local", "--job", s.job, "--dir", t.TempDir(), "--start-from", s.run(0), "--set", set)
		if exitCode(err) != 3 || !strings.Contains(stderr, cause) {
			t.Errorf("%s: %v, %s; want %q", set, err, stderr, cause)
		}
	}
}

// TestRepeatedAdd: a scheduler may repeat an addition, but not pass its result off for another day.
func TestRepeatedAdd(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	s := newShop(t)
	add := []string{"data", "add", s.data(0), s.writeLog(1, ""), "--out", s.data(1)}
	if first, again := mustRun(t, add...), mustRun(t, add...); first != again {
		t.Errorf("%s, and then %s", first, again)
	}
	add[3] = s.writeLog(2, "")
	if _, stderr, err := runProgram(t, add...); exitCode(err) != 3 || !strings.Contains(stderr, "differs from the result") {
		t.Errorf("another day: %v, %s", err, stderr)
	}
}

// TestHoliday: the loop goes on through a day without actions, also if it is the first one.
func TestHoliday(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	s := newShop(t)
	noError(t, os.WriteFile(s.path("closed.csv"), []byte("user,time,item,kind,taste\n"), 0o644))
	mustRun(t, "data", "add", s.data(0), s.path("closed.csv"), "--out", s.data(1))
	mustRun(t, "local", "--job", s.job, "--set", "what.data="+s.data(1), "--start-from", s.run(0), "--dir", s.run(1))
	if text := mustRun(t, "checkpoint", "choose-terms", s.run(1), "--data", s.data(1)); !strings.Contains(text, "no day yet") {
		t.Error(text)
	}
}

// TestZeroMeansZero: flags whose 0 is not their default, and flags that have no effect.
func TestZeroMeansZero(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	dir := t.TempDir()
	log := filepath.Join(dir, "log.csv")
	noError(t, os.WriteFile(log, []byte("user,time,item,kind\na,2024-01-01,x,buy\na,2024-01-05,y,view\na,2024-01-09,x,buy\n"), 0o644))
	importLog := func(flags string) (meta, output string) {
		out := t.TempDir()
		args := []string{"data", "import", log, "--out", out, "--name", "shop", "--action", "kind", "--positive", "buy"}
		stdout, stderr, err := runProgram(t, append(args, strings.Fields(flags)...)...)
		if err != nil {
			t.Fatalf("%s: %v\n%s", flags, err, stderr)
		}
		return readFile(t, filepath.Join(out, "dataset.json")), stdout + stderr
	}
	for flags, want := range map[string]string{"--eval-days 0": "no evaluation", "--min-item-users 0": "2 items"} {
		if _, output := importLog(flags); !strings.Contains(output, want) {
			t.Errorf("%s: %s; want %q", flags, output, want)
		}
	}
	const cut = "--cut 2024-01-04 "
	want, _ := importLog(cut)
	for _, flag := range []string{"--eval-days 0", "--labels click", "--rank-cut 2024-01-06", "--rank-until 2024-01-08"} {
		if meta, output := importLog(cut + flag); meta != want || !strings.Contains(output, strings.Fields(flag)[0]+" has no effect") {
			t.Errorf("%s: %s%s; want a note, and the data set\n%s", flag, output, meta, want)
		}
	}
}

// TestProgramStartsFrom: with a learning rate near 0, a program ends with the weights of its start.
func TestProgramStartsFrom(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	const job = "../../examples/programs/regression.yaml"
	flags := []string{"--set", "how.python=" + pythontest.NumPy(t), "--set", "what.epochs=1", "--set", "how.deadlines.hang=20s"}
	first, _ := runLocal(t, job, flags...)
	second, _ := runLocal(t, job, append(flags, "--start-from", first, "--set", "what.optimizer.lr=1e-30")...)
	var weights []string
	for _, run := range []string{first, second} {
		file := filepath.Join(t.TempDir(), "weights.safetensors")
		mustRun(t, "checkpoint", "export", run, "--out", file)
		weights = append(weights, readTensors(t, file))
	}
	if weights[0] != weights[1] {
		t.Error("the second job has other weights than its start")
	}
}

// answer has the fields of an answer that tell its data and model.
type answer struct {
	Items []struct{ Item string }
	Data  string
	State string
}

func askServer(url, body string) (a answer, err error) {
	r, err := http.Post(url+"v1/recommend", "application/json", strings.NewReader(body))
	if err != nil {
		return a, err
	}
	defer r.Body.Close()
	text, err := io.ReadAll(r.Body)
	if err != nil || r.StatusCode != http.StatusOK {
		return a, fmt.Errorf("status %d, %s: %v", r.StatusCode, text, err)
	}
	return a, json.Unmarshal(text, &a)
}

// TestServerFollowsTheDay changes data and model under load. No request fails, a product is
// recommended on its first day, and a data set of another import is refused.
func TestServerFollowsTheDay(t *testing.T) {
	slowtest.Mark(t)
	s := newShop(t)
	s.addLaunch()
	mustRun(t, "local", "--job", s.job, "--dir", s.run(1), "--set", "what.data="+s.data(1), "--start-from", s.run(0))
	if out := mustRun(t, "checkpoint", "choose-terms", s.run(1), "--data", s.data(1)); !strings.Contains(out, "to "+shopDay(1)) {
		t.Errorf("terms: %s", out)
	}
	mustRun(t, append([]string{"data", "import", s.path("logs"), "--out", s.path("again")}, shopColumns...)...)
	url := startServer(t, "--checkpoint", s.path("current"), "--data", s.path("current-data"), "--reload", "20ms", "--deadline", "1m")
	var clients sync.WaitGroup
	var stop atomic.Bool
	var answers atomic.Int64
	defer clients.Wait()
	defer stop.Store(true)
	for c := range 4 {
		clients.Go(func() {
			for !stop.Load() {
				if a, err := askServer(url, fmt.Sprintf(`{"user": "c%d", "explain": true}`, c)); err != nil || len(a.Items) != 10 {
					t.Errorf("%+v, %v", a, err)
					return
				}
				answers.Add(1)
			}
		})
	}
	await := func(what string, done func() bool) {
		t.Helper()
		for deadline := time.Now().Add(limit); !done(); {
			if time.Now().After(deadline) {
				t.Fatalf("the server has not %s", what)
			}
		}
	}
	ask := func() answer {
		a, err := askServer(url, `{"user": "c0", "skip_seen": true}`)
		noError(t, err)
		return a
	}
	await("answered", func() bool { return answers.Load() > 20 })
	s.publish("current-data", s.data(1))
	s.publish("current", s.run(1))
	state := digestOf(t, s.run(1))
	await("switched", func() bool { a := ask(); return a.Data == shopDay(1) && a.State == state })
	if a := ask(); !slices.Contains(a.Items, struct{ Item string }{"hit"}) {
		t.Errorf("the new product is not among %v", a.Items)
	}
	s.publish("current-data", s.path("again"))
	await("refused", func() bool {
		r, err := http.Get(url + "metrics")
		noError(t, err)
		defer r.Body.Close()
		text, _ := io.ReadAll(r.Body)
		return !strings.Contains(string(text), "ringleader_model_reload_failures_total 0")
	})
	if a := ask(); a.Data != shopDay(1) {
		t.Errorf("the server has switched to %s", a.Data)
	}
	t.Logf("%d answers", answers.Load())
}

// TestLateItems: the catalogue of embed does not end at the cut, evaluate says what it leaves out,
// and the data set of one day does not replace the embeddings.
func TestLateItems(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	s := newShop(t)
	s.addLaunch()
	data, out := s.path("cut"), s.path("vectors")
	mustRun(t, append([]string{"data", "import", s.path("logs"), "--out", data, "--holdout", ".3"}, shopColumns...)...)
	run, _ := runLocal(t, s.job, "--set", "what.data="+data)
	var report struct {
		Items int
		Late  struct{ Positives, Items int } `json:"late_items"`
	}
	noError(t, json.Unmarshal([]byte(mustRun(t, "evaluate", "--checkpoint", run, "--data", data, "--json", "-")), &report))
	whole, bought := openData(t, s.data(1)), 0
	for u := range whole.Meta().HeldoutUsers {
		if slices.Contains(whole.User(u).Item, 60) {
			bought++
		}
	}
	if report.Items != 60 || report.Late.Items != 1 || report.Late.Positives != bought {
		t.Errorf("%+v; want %d positives on one late item", report, bought)
	}
	if text := mustRun(t, "embed", "--checkpoint", run, "--data", data, "--out", out); !strings.Contains(text, "items          61") {
		t.Errorf("embed: %s", text)
	}
	mustRun(t, "data", "add", data, "--keep-days", ".2", "--out", s.path("hours"))
	_, stderr, err := runProgram(t, "embed", "--checkpoint", run, "--data", s.path("hours"), "--out", out, "--towers-only")
	if exitCode(err) != 3 || !strings.Contains(stderr, "readers have 200 users") {
		t.Errorf("a few hours: %v, %s", err, stderr)
	}
}

func TestReplay(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	s := newShop(t)
	var report struct {
		Logs []struct {
			Days   []struct{ Date string }
			Pooled []struct {
				Name string
				All  struct {
					Recall float64 `json:"recall_at_10"`
				}
			}
		}
	}
	out := mustRun(t, "bench", "replay", s.job, "--days", "2", "--seeds", "1", "--json", "-", "--plot", s.path("plot.svg"))
	noError(t, json.Unmarshal([]byte(out), &report))
	l := report.Logs[0]
	if len(l.Days) != 2 || l.Days[1].Date != shopDay(-1) || len(l.Pooled) != 9 || strings.Count(readFile(t, s.path("plot.svg")), "<polyline") != 16 {
		t.Fatalf("%+v", l)
	}
	for _, f := range l.Pooled { // A random order has 1/6, and one that knows the taste 5/6.
		if f.All.Recall < .3 || f.All.Recall > .95 {
			t.Errorf("%s has a recall of %g", f.Name, f.All.Recall)
		}
	}
}
