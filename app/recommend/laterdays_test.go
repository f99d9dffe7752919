//go:build !lean

package recommend

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/importer"
	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/internal/progress"
	"github.com/ringleader-dev/ringleader/internal/testkit/pagelog"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/recommender/evaluation"
	"github.com/ringleader-dev/ringleader/recommender/serving"
	"github.com/ringleader-dev/ringleader/recommender/serving/server"
	"github.com/ringleader-dev/ringleader/worker/device/devices"
)

// importPages imports a shop's clicks and impressions, with its cut on day 7 and the ranker's on
// day 9.
func importPages(t *testing.T) string {
	t.Helper()
	rows := pagelog.Draw(1, 60)
	o := importer.Options{
		Sources: []string{pagelog.Write(t, "log.csv", pagelog.FormatActions(rows))}, Out: filepath.Join(t.TempDir(), "import"),
		Requests: pagelog.Write(t, "shown.csv", pagelog.FormatImpressions(rows)), Labels: []string{"click"},
		Cut: pagelog.Date(7), RankCut: pagelog.Date(9), Holdout: .4, Threads: 1,
	}
	_, err := importer.Import(t.Context(), o)
	noError(t, err)
	return o.Out
}

// addBeside extends a data set into its own folder.
func addBeside(t *testing.T, data, name string, o importer.AddOptions) string {
	t.Helper()
	o.Out, o.Threads = filepath.Join(filepath.Dir(data), name), 1
	_, err := importer.Add(t.Context(), dataset.Dir(data), o)
	noError(t, err)
	return o.Out
}

func embedAndList(t *testing.T, run, data, out string) (embedded, listed []string) {
	t.Helper()
	cpu := devices.DeviceOptions{Name: "cpu", Lanes: 1}
	vectors, show := filepath.Join(out, "vectors"), progress.New(io.Discard, false, time.Now)
	r, err := Embed(t.Context(), opener, EmbedOptions{Checkpoint: run, Data: data, Out: vectors, AsOf: "end", PartUsers: 1000, TowersOnly: true, Device: cpu}, io.Discard, show)
	noError(t, err)
	noError(t, show.Done())
	users, err := parquet.ReadFile[struct {
		User string `parquet:"user"`
	}](filepath.Join(vectors, r.Generation, "users-part-00000.parquet"))
	noError(t, err)
	for _, row := range users {
		embedded = append(embedded, row.User)
	}
	if r.Users != len(embedded) {
		t.Errorf("the manifest has %d users, and the file %d", r.Users, len(embedded))
	}
	o := RecommendOptions{
		Models:  ServeOptions{Checkpoint: run, Data: data, AsOf: "end", TowersOnly: true, Device: cpu},
		Request: server.Request{Count: 1}, Out: filepath.Join(out, "lists-"+r.Generation), PartUsers: serving.PartUsers,
	}
	_, err = Recommend(t.Context(), opener, o, io.Discard, nil)
	noError(t, err)
	for _, row := range readLists(t, o.Out) {
		listed = append(listed, row.User)
	}
	return embedded, listed
}

func TestAnOlderDataSetHidesLaterErasures(t *testing.T) {
	slowtest.Mark(t)
	data, run, out := importPages(t), t.TempDir(), t.TempDir()
	writeUntrained(t, data, run)
	all, _ := embedAndList(t, run, data, out)
	addBeside(t, data, "later", importer.AddOptions{EraseUsers: pagelog.Write(t, "ids", all[3])})
	want := slices.Delete(slices.Clone(all), 3, 4)
	copied := filepath.Join(t.TempDir(), "with-vectors")
	_, err := AddVectors(t.Context(), opener, VectorOptions{Checkpoint: run, Data: data, Out: copied, Name: "former"}, io.Discard)
	noError(t, err)
	for _, data := range []string{data, copied} {
		if embedded, listed := embedAndList(t, run, data, out); !slices.Equal(embedded, want) || !slices.Equal(listed, want) {
			t.Errorf("%s: %d users have vectors, and %d lists; want %d, without %s", data, len(embedded), len(listed), len(want), all[3])
		}
	}
}

func TestDerivedFilesAreAsPrivateAsTheDataSet(t *testing.T) {
	slowtest.Mark(t)
	defer syscall.Umask(syscall.Umask(0o022))
	data, run, out := importPages(t), t.TempDir(), t.TempDir()
	writeUntrained(t, data, run)
	noError(t, os.Chmod(data, 0o750))
	existing := filepath.Join(out, "vectors")
	noError(t, os.Mkdir(existing, 0o755))
	embedAndList(t, run, data, out)
	_, err := AddVectors(t.Context(), opener, VectorOptions{Checkpoint: run, Data: data, Out: filepath.Join(out, "copy"), Name: "former"}, io.Discard)
	noError(t, err)
	noError(t, filepath.Walk(out, func(path string, info fs.FileInfo, err error) error {
		if err != nil || path == out || !info.IsDir() && info.Sys().(*syscall.Stat_t).Nlink > 1 {
			return err // a file with several names is the original's, and its folder protects it
		}
		if want := map[bool]fs.FileMode{false: 0o040, true: 0o044}[path == existing]; info.Mode()&0o044 != want {
			t.Errorf("%s has the mode %v", path, info.Mode())
		}
		return nil
	}))
}

func TestEvaluationOnTrainedDays(t *testing.T) {
	slowtest.Mark(t)
	data, early, late := importPages(t), t.TempDir(), t.TempDir()
	writeUntrained(t, data, early)
	writeUntrained(t, addBeside(t, data, "all", importer.AddOptions{}), late)
	trial := addBeside(t, data, "trial", importer.AddOptions{Options: importer.Options{EvalDays: 2}})
	for name, c := range map[string]struct {
		run, against string
		change       func(*EvaluateOptions)
		want         string // beginning of the error
	}{
		"later days":         {early, early, nil, ""},
		"the model":          {late, "", nil, "objection trained-days"},
		"the old model":      {early, late, nil, "--against: objection trained-days"},
		"the last items":     {late, "", func(o *EvaluateOptions) { o.Protocol = evaluation.LastItem }, ""},
		"a waived old model": {early, late, func(o *EvaluateOptions) { o.Waivers = objection.OfFlags([]string{"trained-days"}) }, ""},
	} {
		o := EvaluateOptions{Data: trial, TowersOnly: true, SkipBaselines: true}
		if c.against != "" {
			o.Against = loadModel(t, c.against)
		}
		if c.change != nil {
			c.change(&o)
		}
		_, err := Evaluate(t.Context(), opener, loadModel(t, c.run), o, io.Discard)
		if (err == nil) != (c.want == "") || err != nil && !strings.HasPrefix(err.Error(), c.want) {
			t.Errorf("%s: %v; want %q", name, err, c.want)
		}
	}
}

func TestEvaluationOnTheDaysOfStoredTerms(t *testing.T) {
	slowtest.Mark(t)
	data, run := importPages(t), t.TempDir()
	writeUntrained(t, data, run)
	c := loadModel(t, run)
	opened, closeData, err := opener.OpenData(t.Context(), data)
	noError(t, err)
	m := opened.Meta()
	noError(t, closeData())
	terms := filepath.Join(run, termsName(c))
	noError(t, os.MkdirAll(filepath.Dir(terms), 0o755))
	for name, x := range map[string]struct {
		untilMS int64
		o       EvaluateOptions
		objects bool
	}{
		"the same days":     {m.LastMS, EvaluateOptions{}, true},
		"later days":        {m.CutMS, EvaluateOptions{}, false},
		"other terms":       {m.LastMS, EvaluateOptions{TermsBeforeCut: true}, false},
		"the learned score": {m.LastMS, EvaluateOptions{Score: LearnedScore}, false},
		"the towers":        {m.LastMS, EvaluateOptions{TowersOnly: true}, false},
		"a waiver":          {m.LastMS, EvaluateOptions{Waivers: objection.OfFlags([]string{"trained-days"})}, false},
	} {
		text := fmt.Sprintf(`{"terms": {"next": 1, "trend": 1}, "days": [{"until_ms": %d}], "version": 2}`, x.untilMS)
		noError(t, os.WriteFile(terms, []byte(text), 0o644))
		x.o.Data, x.o.SkipBaselines = data, true
		_, err := Evaluate(t.Context(), opener, c, x.o, io.Discard)
		if (err != nil) != x.objects || err != nil && !strings.HasPrefix(err.Error(), "objection trained-days: the stored terms") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// The judge counts the log's impressions.
func TestARankerIsEvaluatedOnlyOnUnseenImpressions(t *testing.T) {
	slowtest.Mark(t)
	data, waived := importPages(t), objection.OfFlags([]string{"trained-days"})
	rows := pagelog.Draw(1, 60)
	ranker, err := job.Parse([]byte("what: {task: rank, steps: 1}"), "/", "what.data="+data)
	noError(t, err)
	for cut, firstDay := range map[string]int{pagelog.Date(8): 9, pagelog.Date(11): 11, importer.CutAtEnd: 0} {
		run := t.TempDir()
		writeFirstState(t, ranker, addBeside(t, data, cut, importer.AddOptions{Options: importer.Options{RankCut: cut}}), run)
		evaluate := func(waivers objection.Waivers) (int, error) {
			r, err := EvaluateRanker(t.Context(), opener, loadModel(t, run), EvaluateOptions{Data: data, Waivers: waivers}, io.Discard)
			if err != nil {
				return 0, err
			}
			return r.Impressions, nil
		}
		whole, err := evaluate(waived)
		noError(t, err)
		if want := len(pagelog.SelectDays(rows, 9, pagelog.Days)); whole != want {
			t.Errorf("--rank-cut %s with the waiver: %d impressions; want %d", cut, whole, want)
		}
		got, err := evaluate(objection.Waivers{})
		if firstDay == 0 && len(objection.List(err)) != 1 || firstDay > 0 && got != len(pagelog.SelectDays(rows, firstDay, pagelog.Days)) {
			t.Errorf("--rank-cut %s: %d impressions, %v", cut, got, err)
		}
	}
}
