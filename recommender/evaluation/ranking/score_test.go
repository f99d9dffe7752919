package ranking

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/importer"
	"github.com/ringleader-dev/ringleader/dataset/impressions"
	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/internal/testkit/pagelog"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/recspec"
	"github.com/ringleader-dev/ringleader/recommender/ranker"
	"github.com/ringleader-dev/ringleader/worker/device/cpu"
)

const firstEvaluatedDay = 8

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// loadPages imports the clicks of some rows, with a table of impressions.
func loadPages(t *testing.T, rows []pagelog.Row, shown string, waivers ...string) (*dataset.Dataset, *Impressions) {
	t.Helper()
	o := importer.Options{
		Sources: []string{pagelog.Write(t, "log.csv", pagelog.FormatActions(rows))}, Out: t.TempDir(),
		Requests: pagelog.Write(t, "shown.csv", shown), Labels: []string{"click"}, Numbers: []string{"price"}, Categories: []string{"device"},
		Cut: pagelog.Date(3), RankCut: pagelog.Date(firstEvaluatedDay), RankUntil: pagelog.Date(pagelog.Days), Threads: 1,
		Waivers: objection.OfFlags(waivers),
	}
	_, err := importer.Import(t.Context(), o)
	noError(t, err)
	d, err := dataset.OpenAll(t.Context(), dataset.Dir(o.Out), t.TempDir())
	noError(t, err)
	t.Cleanup(func() { noError(t, d.Close()) })
	return d, loadAll(t, d)
}

func loadAll(t *testing.T, d *dataset.Dataset) *Impressions {
	t.Helper()
	log, err := impressions.Open(t.Context(), d)
	noError(t, err)
	t.Cleanup(func() { noError(t, log.Close()) })
	p, err := Load(t.Context(), log, Selection{})
	noError(t, err)
	return p
}

func scoreUntrained(t *testing.T, d *dataset.Dataset, p *Impressions) *Scores {
	t.Helper()
	spec, err := job.Default("tiny")
	noError(t, err)
	what := spec.What
	what.Task, what.Model = recspec.TaskRank, recspec.Model{}
	what.Ranker = recspec.Ranker{User: "pinnersage", Past: 10, Match: true, Tower: recspec.TowerMean, Width: 8, Heads: 2, Layers: 1, Cross: 1, Hidden: 8}
	what.DataDigest = d.Meta().Digest
	r, err := p.OpenRanker(t.Context(), ranker.Trained{What: what})
	noError(t, err)
	m := r.Network
	flat := make([]float32, m.Size())
	noError(t, m.Init(flat))
	var params []checkpoints.Tensor
	for _, x := range m.Tensors() {
		params = append(params, checkpoints.Tensor{Name: x.Name, Shape: x.Shape, Data: flat[x.Offset : x.Offset+x.Len()]})
	}
	dev, err := cpu.Open(cpu.Options{})
	noError(t, err)
	defer func() { noError(t, dev.Close()) }()
	scores, err := p.Score(t.Context(), r, params, dev, Hourly)
	noError(t, err)
	return scores
}

// A user's evaluated days form one chunk. Its scores must be those of a log in which all of its
// pages were shown at the time of the first one, before any of their clicks.
func TestChunksAreScoredAsOfTheirFirstRow(t *testing.T) {
	rows := pagelog.Draw(1, 20)
	moved := slices.Clone(rows)
	firstMS := map[string]int64{}
	for i, r := range moved {
		if r.Day() < firstEvaluatedDay {
			continue
		}
		if firstMS[r.User] == 0 {
			firstMS[r.User] = r.TimeMS
		}
		moved[i].TimeMS = firstMS[r.User]
	}
	// Only one user is evaluated, since moving the others' pages would change the items' counters.
	isKept := func(r pagelog.Row) bool { return r.Day() < firstEvaluatedDay || r.User == "c3" }
	format := func(rows []pagelog.Row) string {
		text := "user,time,item,request,click,price,device,chunk\n"
		for _, r := range rows {
			if isKept(r) {
				text += fmt.Sprintf("%s,%d,%s,%s,%t,%s,%s,%d\n", r.User, r.TimeMS, r.Item, r.Page, r.Click, r.Price, r.Device, min(r.Day(), firstEvaluatedDay))
			}
		}
		return text
	}
	d, p := loadPages(t, rows, format(rows))
	scores := scoreUntrained(t, d, p)
	d, p = loadPages(t, rows, format(moved))
	want := slices.Sorted(slices.Values(scoreUntrained(t, d, p).Logits))

	isClose := func(a, b float32) bool { return math.Abs(float64(a-b)) < 1e-6 }
	if got := slices.Sorted(slices.Values(scores.ChunkLogits)); len(got) != 4*pagelog.PageSize || !slices.EqualFunc(got, want, isClose) {
		t.Errorf("the chunk has the scores %v, want %v", got, want)
	}
	if slices.EqualFunc(scores.Logits, scores.ChunkLogits, isClose) {
		t.Error("the scores for the AUC do not use each row's own time")
	}
}

func TestFindLeaks(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*pagelog.Row)
		want   string
	}{
		"honest features": {func(*pagelog.Row) {}, ""},
		"a price from the sales": {func(r *pagelog.Row) {
			r.Price = map[bool]string{true: "9.5"}[r.Click]
		}, "the feature price alone predicts click"},
		"a category from the sales": {func(r *pagelog.Row) {
			r.Device = fmt.Sprint("paid-", r.Click)
		}, "the feature device alone predicts click"},
	} {
		rows := pagelog.Draw(1, 60)
		for i := range rows {
			c.change(&rows[i])
		}
		_, p := loadPages(t, rows, pagelog.FormatImpressions(rows), "leaking-feature:price", "leaking-feature:device")
		if notes := p.FindLeaks(); len(notes) != min(len(c.want), 1) || !strings.HasPrefix(strings.Join(notes, ""), c.want) {
			t.Errorf("%s: the notes are %q, want %q", name, notes, c.want)
		}
	}
}
