package reproduce

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/dataset/synth"
	"github.com/ringleader-dev/ringleader/examples"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/recommender/model"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// testOptions returns options for a synthetic data set with a tiny base job.
func testOptions(t *testing.T, table string) Options {
	t.Helper()
	data, dir := t.TempDir(), t.TempDir()
	if _, err := synth.Write(data, synth.Options{Users: 80, Items: 300, Dim: 8, Actions: 40, Holdout: .4}); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(dir, "job.yaml")
	noError(t, os.WriteFile(file, []byte("name: grid\nwhat: {data: elsewhere, seed: 7, epochs: 2, model: {preset: tiny, width: 32}}\nhow: {stop_at: 3}\n"), 0o644))
	return Options{Table: table, JobFile: file, Data: data, Dir: filepath.Join(dir, "grid"), Seeds: 2, Steps: 5, Workers: 1, Parallel: 1, CoverageUsers: DefaultCoverageUsers,
		Opener: open.Opener{Stores: open.Stores{Getenv: func(string) string { return "" }}}}
}

// TestGrid checks that arms with the same job share a run, and that all runs have the same budget.
func TestGrid(t *testing.T) {
	o := testOptions(t, "all")
	g, err := o.planGrid(t.Context())
	noError(t, err)
	arms := 0
	for _, table := range g.tables {
		arms += len(table.Arms)
	}
	// All of staleness is in objectives; mixed_on, all_features and base are exact.
	if want := 2 * (arms - 9 - 3); len(g.runs) != want {
		t.Errorf("%d runs for %d arms, want %d", len(g.runs), arms, want)
	}
	one := func(table, arm string) *run { return g.runsOf[table][arm][1] }
	if one("staleness", "sasrec_daily") != one("objectives", "sasrec") || one("capacity", "base") != one("objectives", "exact") || one("negatives", "mixed_on") != one("features", "all_features") {
		t.Error("the same jobs are trained twice")
	}
	if s := one("objectives", "dense").staleness; len(s) != 2 {
		t.Errorf("staleness %v, want daily and realtime", s)
	}
	places := map[string]bool{}
	for i, r := range g.runs {
		w := r.spec.What
		if w.Steps != 5 || w.Epochs != 0 || w.Seed != 7+uint64(i/(len(g.runs)/2)) || w.Data != o.Data || r.spec.How.StopAt != 0 || w.Shards*w.UsersPerShard != 96 {
			t.Errorf("%s: %+v", r.arm, w)
		}
		place, err := g.runDir(r)
		noError(t, err)
		places[place] = true
	}
	if len(places) != len(g.runs) {
		t.Errorf("%d directories for %d runs", len(places), len(g.runs))
	}
	r := g.runs[0]
	noError(t, os.Mkdir(filepath.Join(g.o.Dir, "runs", "another-arm-seed-7-"+r.jobDigest()), 0o755))
	if place, err := g.runDir(r); err != nil || filepath.Base(place) != "another-arm-seed-7-"+r.jobDigest() {
		t.Errorf("a run of the same job under another name is not found: %s, %v", place, err)
	}
}

// TestGridRefuses checks that wrong options are refused before a run begins.
func TestGridRefuses(t *testing.T) {
	for _, c := range []struct {
		name, want  string
		code        int
		breakOption func(o *Options)
	}{
		{"seeds", "--seeds 0: allowed: 1..", exitcode.Usage, func(o *Options) { o.Seeds = 0 }},
		{"steps", "--steps -1", exitcode.Usage, func(o *Options) { o.Steps = -1 }},
		{"no data", "--data is missing", exitcode.Usage, func(o *Options) { o.Data = "" }},
		{"validation", "--validation-days 7: allowed", exitcode.Usage, func(o *Options) { o.ValidationDays = 7 }},
		{"data", "--data", exitcode.Input, func(o *Options) { o.Data = t.TempDir() }},
		{"job file", "read job file", exitcode.Input, func(o *Options) { o.JobFile = "bogus.yaml" }},
		{"an arm", "allowed: next, sasrec", exitcode.Usage, func(o *Options) { o.Arms = []string{"bogus"} }},
		{"arms of all tables", "want one table", exitcode.Usage, func(o *Options) { o.Table, o.Arms = "all", []string{"dense"} }},
		{"a shared store", "how.store is", exitcode.Input, func(o *Options) { o.Set = []string{"how.store=/somewhere"} }},
		{"an impossible arm", " of negatives: ", exitcode.Input, func(o *Options) {
			// In-batch negatives need another user in the shard.
			o.Table, o.Set = "negatives", []string{"what.users_per_shard=1", "what.negatives.in_batch=0", "what.negatives.random=8"}
		}},
	} {
		o := testOptions(t, "objectives")
		c.breakOption(&o)
		_, err := o.planGrid(t.Context())
		if err == nil || !strings.Contains(err.Error(), c.want) || exitcode.Of(t.Context(), err) != c.code {
			t.Errorf("%s: %v (exit code %d); want %q (%d)", c.name, err, exitcode.Of(t.Context(), err), c.want, c.code)
		}
		if _, err := os.Stat(filepath.Join(o.Dir, "runs")); err == nil {
			t.Errorf("%s: there are runs", c.name)
		}
	}
}

// TestBaseJob checks the base job without --job: a data set has an example job or gets a small one.
func TestBaseJob(t *testing.T) {
	o := testOptions(t, "objectives")
	o.JobFile = ""
	g, err := o.planGrid(t.Context())
	noError(t, err)
	if g.base.Name != "reproduce" || filepath.Dir(g.jobFile) != g.o.Dir {
		t.Errorf("base job %s in %s", g.base.Name, g.jobFile)
	}
	for _, dataSet := range []string{"complete-journey", "kuairand-pure", "movietweetings", "online-retail"} {
		if _, text, ok := examples.Job(dataSet); !ok || len(text) == 0 {
			t.Errorf("%s has no job", dataSet)
		}
	}
}

func TestReadResult(t *testing.T) {
	file := filepath.Join(t.TempDir(), resultName)
	if x, err := readResult(file); x != nil || err != nil {
		t.Errorf("no result yet: %v, %v", x, err)
	}
	for _, text := range []string{"", "{", "{}"} {
		noError(t, os.WriteFile(file, []byte(text), 0o644))
		if _, err := readResult(file); exitcode.Of(t.Context(), err) != exitcode.Input {
			t.Errorf("%q: %v", text, err)
		}
	}
}

// TestTrainJobKeepsUnreadableRun: a run that cannot be read is an error, and is not trained again.
func TestTrainJobKeepsUnreadableRun(t *testing.T) {
	o := testOptions(t, "objectives")
	g, err := o.planGrid(t.Context())
	noError(t, err)
	unreadable := filepath.Join(t.TempDir(), "run", open.RunJob)
	noError(t, os.MkdirAll(unreadable, 0o755)) // a folder in place of a file
	if _, _, err := trainJob(t.Context(), o.Opener, g.base, filepath.Dir(unreadable), 1); err == nil || !strings.Contains(err.Error(), open.RunJob) {
		t.Errorf("%v, want the error of the file", err)
	}
	if _, err := os.Stat(unreadable); err != nil {
		t.Errorf("the run is gone: %v", err)
	}
}

func TestLockDir(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "grid")
	unlock, err := lockDir(dir)
	noError(t, err)
	if _, err := lockDir(dir); exitcode.Of(t.Context(), err) != exitcode.Input || !strings.Contains(err.Error(), "another process") {
		t.Errorf("a second process: %v", err)
	}
	noError(t, unlock())
	unlock, err = lockDir(dir)
	noError(t, err)
	noError(t, unlock())
}

// TestRankerTablesRefuse checks that wrong options are refused before a run begins.
func TestRankerTablesRefuse(t *testing.T) {
	o := testOptions(t, VisitsTable)
	if _, err := RunVisits(t.Context(), o, io.Discard); exitcode.Of(t.Context(), err) != exitcode.Usage || !strings.Contains(err.Error(), "takes no --job") {
		t.Errorf("visits with a job: %v", err)
	}
	o.Table, o.JobFile = RankingTable, ""
	if _, err := RunRanking(t.Context(), o, io.Discard); exitcode.Of(t.Context(), err) != exitcode.Input || !strings.Contains(err.Error(), "no ranking requests") {
		t.Errorf("ranking without requests: %v", err)
	}
}

func TestRankingKeepsAFolderOfTheUser(t *testing.T) {
	o := testOptions(t, RankingTable)
	o.JobFile = ""
	log := filepath.Join(o.Dir, "data", "log.csv")
	noError(t, os.MkdirAll(filepath.Dir(log), 0o777))
	noError(t, os.WriteFile(log, nil, 0o666))
	if _, err := RunRanking(t.Context(), o, io.Discard); err == nil || !strings.Contains(err.Error(), "without the folder data") {
		t.Errorf("ranking beside a folder that is no data set: %v", err)
	}
	if _, err := os.Stat(log); err != nil {
		t.Error(err)
	}
}

// TestVisitJobs checks that the generated data have what the rankers of the table visits need.
func TestVisitJobs(t *testing.T) {
	o := testOptions(t, VisitsTable)
	data, file := t.TempDir(), filepath.Join(t.TempDir(), "ranker.yaml")
	meta, err := synth.WriteVisits(data, synth.Visits{Users: 10})
	noError(t, err)
	for _, tower := range visitTowers {
		noError(t, os.WriteFile(file, fmt.Appendf(nil, rankingJob, 1, 1, tower.settings), 0o644))
		spec, _, err := o.Opener.LoadJob(t.Context(), file, []string{"what.data=" + data})
		noError(t, err)
		if _, err := model.NewTrainable(spec.What, meta); err != nil {
			t.Errorf("%s: %v", tower.name, err)
		}
	}
}
