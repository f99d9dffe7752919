package e2e

import (
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/checkpoints/file"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/served"
	"github.com/ringleader-dev/ringleader/internal/testkit/pagelog"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// newRankingShop returns a shop whose import has the first days of the rows. Each later day has a
// file of actions in logs, and one of impressions in shown. No ranker is published yet.
func newRankingShop(t *testing.T, rows []pagelog.Row, importedDays int) *shop {
	s := &shop{T: t, dir: t.TempDir()}
	s.job = s.path("shop.yaml")
	write := func(text string, names ...string) {
		noError(t, os.MkdirAll(filepath.Dir(s.path(names...)), 0o755))
		noError(t, os.WriteFile(s.path(names...), []byte(text), 0o644))
	}
	for day := range pagelog.Days {
		today := pagelog.SelectDays(rows, day, day+1)
		write(pagelog.FormatActions(today), "logs", pagelog.Date(day)+".csv")
		write(pagelog.FormatImpressions(today), "shown", pagelog.Date(day)+".csv")
	}
	first, last := pagelog.SelectDays(rows, 0, importedDays), importedDays-1
	mustRun(t, "data", "import", pagelog.Write(t, "log.csv", pagelog.FormatActions(first)), "--out", s.path("import"),
		"--cut", pagelog.Date(5), "--eval-days", "2", "--min-item-users", "1", "--labels", "click", "--rank-cut", "end",
		"--requests", pagelog.Write(t, "shown.csv", pagelog.FormatImpressions(first)), "--numbers", "price", "--categories", "device")
	write("what: {data: import, steps: 4, shards: 2, users_per_shard: 8, model: {preset: tiny}}\nhow: {deadlines: {hang: 1m}}\n", "shop.yaml")
	mustRun(t, "local", s.job, "--dir", s.run(last))
	mustRun(t, "data", "add-vectors", s.path("import"), "--checkpoint", s.run(last), "--out", s.data(last))
	write(mustRun(t, "job", "init", "--data", s.data(last), "--task", "rank"), "ranker.yaml")
	s.publish("current-data", s.data(last))
	s.publish("current", s.run(last))
	return s
}

// startSchedulers starts a cluster. runNight runs the examples for cron and for Argo, with further
// variables for the first. isPublished tells whether both have published a day's ranker.
func (s *shop) startSchedulers(lastDay int, variables ...string) (runNight func(day int), isPublished func(day int) bool) {
	t := s.T
	d := startCoordinator(t)
	d.startWorker("w0", "cpu")
	run := func(command ...string) {
		cmd := exec.CommandContext(t.Context(), command[0], command[1:]...)
		cmd.Env = append(os.Environ(), "PATH="+filepath.Dir(program)+":"+os.Getenv("PATH"), "SHOP="+s.dir, "PAUSE=0",
			"RANKER="+s.path("ranker.yaml"), "RINGLEADER_COORDINATORS="+d.flags[1], "RINGLEADER_TOKEN_FILE="+d.flags[3])
		cmd.Env = append(cmd.Env, variables...)
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%q: %v\n%s", command, err, out)
		}
		t.Logf("%s", out) // a failure then shows the verdicts
	}
	argoPaths := strings.NewReplacer("/jobs", s.dir, "/logs/_shown", s.path("shown"), "/logs", s.path("logs"),
		"s3://runs/shop", s.path("argo"), "s3://data/shop", s.path("argo-data"), "--key=ranker", "--key=argo")
	noError(t, os.WriteFile(s.path("logs", ".current-data"), []byte(s.data(lastDay)), 0o644))
	runNight = func(day int) {
		run("../../examples/schedulers/nightly.sh", s.job, shopDay(day))
		run(argoCommand(t, "add", day, argoPaths)...)
		run(argoCommand(t, "rank", day, argoPaths)...)
	}
	isPublished = func(day int) bool {
		want := digestOf(t, s.path("rankers", shopDay(day)))
		argoRanker := strings.TrimSpace(readFile(t, s.path("logs", ".current-ranker")))
		return digestOf(t, s.path("current-ranker")) == want && digestOf(t, argoRanker) == want
	}
	return runNight, isPublished
}

// TestNightlyRankerOnAServedLog: from the second day on, only 19 users come each day. Both examples
// keep the published ranker, until the days since then have enough users together.
func TestNightlyRankerOnAServedLog(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	const importedDays = 8
	rows := slices.DeleteFunc(pagelog.Draw(1, 60), func(r pagelog.Row) bool {
		customer, err := strconv.Atoi(strings.TrimPrefix(r.User, "c"))
		return r.Day() > importedDays && (err != nil || customer/19 != r.Day()%3)
	})
	s := newRankingShop(t, rows, importedDays)
	store, err := file.Open(s.path("pages"))
	noError(t, err)
	defer store.Close()
	log, err := served.NewWriter(t.Context(), store, slog.New(slog.DiscardHandler))
	noError(t, err)
	for k, r := range pagelog.SelectDays(rows, importedDays, pagelog.Days) {
		price, _ := strconv.ParseFloat(r.Price, 64) // an empty one becomes 0
		log.AddPage(&served.Page{
			Request: strconv.Itoa(k), User: r.User, TimeMS: r.TimeMS, Items: []string{r.Item}, Scores: []float64{0},
			Features: []served.NamedFeature{{Name: "price", Feature: served.Feature{Numbers: []float64{price}}}},
		})
	}
	noError(t, log.Close())
	noError(t, os.RemoveAll(s.path("shown")))
	flags := "--served " + s.path("pages") + " --windows click=30s"
	noError(t, os.WriteFile(s.path("logs", ".served"), []byte(flags), 0o644))
	runNight, isPublished := s.startSchedulers(importedDays-1, "ADD_FLAGS="+flags)
	for _, night := range []struct{ day, published int }{{8, 8}, {9, 8}, {11, 11}} {
		if runNight(night.day); !isPublished(night.published) {
			t.Errorf("day %d: cron and Argo do not both have the ranker of day %d", night.day, night.published)
		}
	}
}

// TestNightlyRanker runs the examples for cron and for Argo with impressions. Both miss a night,
// and repeat one. Each night's ranker trains on all impressions so far, unless its trial fails, and
// a server can use it.
func TestNightlyRanker(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	const importedDays = 8
	rows := pagelog.Draw(1, 60)
	s := newRankingShop(t, rows, importedDays)
	runNight, isPublished := s.startSchedulers(importedDays - 1)
	// The first ranker has hardly trained, so the next one is clearly better.
	job := readFile(t, s.path("ranker.yaml"))
	setEpochs := func(epochs string) {
		noError(t, os.WriteFile(s.path("ranker.yaml"), []byte(regexp.MustCompile(`epochs: \S+`).ReplaceAllString(job, epochs)), 0o644))
	}
	setEpochs("steps: 1")
	for _, day := range []int{8, 10, 10} {
		runNight(day)
		setEpochs("epochs: 4")
		var stored int64
		for _, day := range openData(t, s.path("current-data")).Meta().Ranking.Archive.Days {
			stored += day.Impressions
		}
		if got, want := stored, len(pagelog.SelectDays(rows, 0, day+1)); got != int64(want) {
			t.Errorf("day %d: the data set has %d impressions, want %d", day, got, want)
		}
		if !isPublished(day) {
			t.Errorf("day %d: cron and Argo have not both published the night's ranker", day)
		}
	}
	setEpochs("steps: 1")
	runNight(11)
	if runNight(11); !isPublished(10) {
		t.Error("a clearly worse ranker has replaced the published one")
	}
	url := startServer(t, s.path("current"), "--ranker", s.path("current-ranker"), "--data", s.path("current-data"),
		"--towers-only", "--drain", "0s", "--deadline", "1m")
	r, err := recommend(url, `{"user": "c1", "candidates": ["i1", "i50"], "features": {"price": [30, 2], "device": "ios"}}`)
	if err != nil || len(r.Items) != 2 {
		t.Errorf("%+v, %v; expected both items", r, err)
	}
}

// TestRankerRefusesAndWarns: a ranker refuses an import that lacks one of its features. An
// embedding model that has trained on the ranker's days needs a waiver, and causes warnings.
func TestRankerRefusesAndWarns(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	rows := pagelog.Draw(1, 60)
	s := newRankingShop(t, rows, 8)
	later := s.path("later")
	mustRun(t, "data", "add", s.path("import"), s.path("logs", shopDay(8)+".csv"), "--requests", s.path("shown", shopDay(8)+".csv"),
		"--rank-cut", shopDay(8), "--out", later)
	informed, _ := runLocal(t, s.job, "--set", "what.data="+later)
	const leak = "trained on actions after the cut"
	addVectors := []string{"data", "add-vectors", later, "--checkpoint", informed, "--out", s.path("leaking")}
	expectFailure(t, 3, "objection seen-labels", addVectors...)
	out, stderr, err := runProgram(t, append(addVectors, "--waive", "seen-labels")...)
	if err != nil || !strings.Contains(out+stderr, leak) {
		t.Errorf("add-vectors: %v, without a warning:\n%s%s", err, out, stderr)
	}
	ranker, _ := runLocal(t, s.path("ranker.yaml"), "--set", "what.data="+s.path("leaking"))
	if report := mustRun(t, "evaluate", ranker, "--data", s.path("leaking")); !strings.Contains(report, leak) {
		t.Errorf("evaluate does not repeat the warning:\n%s", report)
	}

	ranker, _ = runLocal(t, s.path("ranker.yaml"), "--set", "what.data="+later, "--set", "what.ranker.user=pinnersage")
	first := pagelog.SelectDays(rows, 0, 8)
	mustRun(t, "data", "import", pagelog.Write(t, "log.csv", pagelog.FormatActions(first)), "--out", s.path("priceless"),
		"--cut", pagelog.Date(5), "--eval-days", "2", "--min-item-users", "1", "--labels", "click", "--rank-cut", "end",
		"--requests", pagelog.Write(t, "shown.csv", pagelog.FormatImpressions(first)), "--categories", "device")
	expectFailure(t, 3, `it lacks the feature "price"`, "serve", "--ranker", ranker, "--data", s.path("priceless"), "--listen", "127.0.0.1:0")
}

// A ranker that starts from another keeps its encoding, through a resume too, and a new one fits
// its own. The number of workers and a kill change no bit.
func TestRankersOwnTheirEncoding(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	rows := pagelog.Draw(1, 60)
	s := newRankingShop(t, rows, 8)
	dearer := strings.ReplaceAll(pagelog.FormatImpressions(pagelog.SelectDays(rows, 8, 12)), ".5,", "50,")
	mustRun(t, "data", "add", s.data(7), "--requests", pagelog.Write(t, "shown.csv", dearer), "--out", s.path("later"))
	readEdges := func(run string) []float32 {
		c, err := open.Stores{}.LoadCheckpointWithJob(t.Context(), run, io.Discard)
		noError(t, err)
		inputs, err := dataset.ParseInputs(c.Manifest.Inputs)
		noError(t, err)
		return inputs.Ranker.Encoding.Features.Numbers[0].Edges
	}
	job, onLater := s.path("ranker.yaml"), "--set=what.data="+s.path("later")
	first, _ := runLocal(t, job)
	fresh, _ := runLocal(t, job, onLater, "--workers", "1")
	killed, _ := runLocal(t, job, onLater, "--workers", "3", "--fault", "kill:worker:1@3")
	half, _ := runLocal(t, job, onLater, "--start-from", first, "--set=how.stop_at=2")
	resumed, _ := runLocal(t, job, onLater, "--resume", half)
	started, _ := runLocal(t, job, onLater, "--start-from", first)
	begun, _ := runLocal(t, job, "--set=how.stop_at=2")
	forked, _ := runLocal(t, job, onLater, "--resume", begun, "--fork", "--set=how.stop_at=4")
	mustRun(t, "local", "--resume", forked, "--dir", forked)
	mustRun(t, "checkpoint", "export", started, "--out", s.path("weights.safetensors"))
	mustRun(t, "checkpoint", "import", s.path("weights.safetensors"), "--job", job, onLater, "--out", s.path("imported"))
	if !slices.Equal(readEdges(s.path("imported")), readEdges(first)) {
		t.Error("an export and an import have lost the encoding")
	}
	if digestOf(t, fresh) != digestOf(t, killed) || digestOf(t, resumed) != digestOf(t, started) {
		t.Error("the workers, a kill or a resume have changed the weights")
	}
	if want := readEdges(first); slices.Equal(readEdges(fresh), want) || !slices.Equal(readEdges(resumed), want) || !slices.Equal(readEdges(forked), want) {
		t.Errorf("the edges of the price were %v; a new ranker has %v, a start %v, and a fork %v", want, readEdges(fresh), readEdges(resumed), readEdges(forked))
	}
}
