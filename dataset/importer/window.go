package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/dataset"
)

// A ranker's window begins after the last action from which the import has computed item vectors,
// and never moves: an earlier request could find its own label in a vector. The ranker trains up to
// the window's cut, and is evaluated from there to its end. Later days move both.

// planImport reads the impressions of an import, and chooses the window. It returns nil without the
// option requests.
func (db *database) planImport(ctx context.Context, o *Options, m *dataset.Meta) (*rankingWriter, error) {
	if o.Requests == "" {
		return nil, nil
	}
	w := &rankingWriter{db: db, o: o}
	w.table = shownTable{sources: []string{o.Requests}, features: listFeatures(o.Numbers, o.Categories)}
	w.source.KeepMS = math.MinInt64
	r := &w.source.Window
	r.Labels = o.Labels
	var lastMS int64
	var hasOnlyDates bool
	query := fmt.Sprintf("SELECT coalesce(max(t) FILTER (t <= %d), %[1]d), bool_and(t %% %d = 0) FROM sorted", m.CutMS, dayMS)
	if err := db.queryRow(ctx, query, &lastMS, &hasOnlyDates); err != nil {
		return nil, err
	}
	r.StartMS = max(m.CutMS, lastMS+1)
	if hasOnlyDates {
		r.StartMS = max(m.CutMS, lastMS+dayMS)
		db.decide(o, "dates", "the log has no times of day, so a ranker sees an action from the next day on")
	}
	if err := w.readTables(ctx, nil); err != nil {
		return nil, err
	}
	r.UntilMS = m.EvalEndMS()
	if err := w.chooseWindow(ctx, o.RankCut, math.MinInt64, func() int64 { return m.CutMS + (r.UntilMS-m.CutMS)/2 }); err != nil {
		return nil, err
	}
	db.options.rememberRequests(o, &w.table)
	return w, w.checkImport(ctx)
}

// chooseWindow reads the options for the end of the training and of the evaluation. The window has
// its start and its default end. oldLastMS is the time of the last impression of an old data set.
func (w *rankingWriter) chooseWindow(ctx context.Context, cut string, oldLastMS int64, defaultCut func() int64) error {
	r := &w.source.Window
	lastMS, err := w.findLastShown(ctx)
	if err != nil {
		return err
	}
	endMS := max(lastMS+1, oldLastMS+1, r.StartMS)
	switch {
	case w.o.RankUntil != "":
		r.UntilMS, _ = ParseTime(w.o.RankUntil) // checkTexts has refused other texts
	case cut == CutAtEnd:
		r.UntilMS = endMS
	case w.db.adding:
		r.UntilMS = max(r.UntilMS, endMS)
	}
	switch cut {
	case CutAtEnd:
		r.CutMS = r.UntilMS
	case "":
		r.CutMS = defaultCut()
	default:
		r.CutMS, _ = ParseTime(cut)
	}
	isGiven := cut != "" && cut != CutAtEnd
	if r.CutMS < r.StartMS || r.UntilMS < r.CutMS || isGiven && (r.CutMS == r.StartMS || r.CutMS == r.UntilMS) {
		return fmt.Errorf("rank-cut %s: want a time after the cut %s and before the end of the evaluation %s, or %s",
			formatTime(r.CutMS), formatTime(r.StartMS), formatTime(r.UntilMS), CutAtEnd)
	}
	return nil
}

// checkImport refuses impressions with which no ranker could be trained and evaluated, before the
// work begins.
func (w *rankingWriter) checkImport(ctx context.Context) error {
	r := &w.source.Window
	var train, evaluate int64
	query := fmt.Sprintf("SELECT count(*) FILTER (t < %d), count(*) FILTER (t >= %[1]d) FROM impressions WHERE t >= %d AND t < %d", r.CutMS, r.StartMS, r.UntilMS)
	if err := w.db.queryRow(ctx, query, &train, &evaluate); err != nil {
		return err
	}
	if train == 0 || evaluate == 0 && w.o.RankCut != CutAtEnd {
		return fmt.Errorf("requests: %d impressions for training, from %s to %s, and %d for evaluation, to %s: want some of both, or --rank-cut %s. "+
			"A ranker trains only on impressions after the option cut, because the item vectors know the actions up to it",
			train, formatTime(r.StartMS), formatTime(r.CutMS), evaluate, formatTime(r.UntilMS), CutAtEnd)
	}
	for _, c := range []struct{ kind, column, known string }{
		{"user", "u", "SELECT u FROM visitors"}, {"item", "i", "SELECT id FROM items UNION ALL SELECT i FROM late"},
	} {
		var all, known int64
		var example string
		query := fmt.Sprintf("SELECT count(*), count(*) FILTER (%[1]s IN (%[2]s)), min(%[1]s) FROM impressions", c.column, c.known)
		if err := w.db.queryRow(ctx, query, &all, &known, &example); err != nil {
			return err
		}
		if known == 0 {
			return fmt.Errorf("requests: all %d impressions have an unknown %s, such as %q: want the ids of the log", all, c.kind, example)
		}
	}
	if w.o.RankCut == CutAtEnd {
		return w.checkFirstLabels(ctx)
	}
	return nil
}

// planRanking reads the impressions of an addition, and chooses the window. It returns nil if the
// new data set has no ranker's tables: the old one has none, and there is no new impression.
func (a *addition) planRanking(ctx context.Context, db *database, g *growth) (*rankingWriter, error) {
	hasTables := a.old.Ranking != nil && a.old.Ranking.Tables != nil
	if !hasTables && a.Requests == "" && a.DailyRequests == "" {
		return nil, nil
	}
	if a.old.Former != "" {
		return nil, errors.New("requests: the data set was upgraded from version 1, whose users have another order: want a new import")
	}
	if err := g.old.UseKeptRequests(ctx); err != nil {
		return nil, fmt.Errorf("requests: %w", err)
	}
	w := &rankingWriter{db: db, o: &a.Options, words: g.space.words}
	w.table = shownTable{time: a.options.RequestTime, timeFormat: a.options.RequestFormat}
	w.source = dataset.RankingSource{Old: g.old, IsErased: g.isErased, OpenEmbedder: a.OpenEmbedder, KeepMS: math.MinInt64}
	lastMS, err := a.continueWindow(ctx, w, g)
	if err != nil {
		return nil, err
	}
	if a.Requests != "" {
		w.table.sources = []string{a.Requests}
	}
	if a.DailyRequests != "" {
		logs, err := a.chooseDailyRequests(ctx, g, max(lastMS, w.source.Window.StartMS))
		if err != nil {
			return nil, fmt.Errorf("daily-requests: %w", err)
		}
		w.table.sources = append(logs, w.table.sources...)
	}
	if err := w.readTables(ctx, g.isErased); err != nil {
		return nil, err
	}
	if !hasTables && !w.hasRows {
		if a.old.Ranking == nil {
			g.say("warning", "there is no impression, so the options labels, numbers and categories are not stored; "+
				"repeat them with the first impressions")
		}
		return nil, nil
	}
	if was := g.old.Meta().Ranking; was != nil && was.Tables == nil {
		g.say("warning", "the data set's earlier impressions lack those of visitors without an action, and of later items, "+
			"so a ranker that trains on them predicts too many labels; a new import has them all")
	}
	if !hasTables {
		w.findStored = g.findUnlearned
	}
	a.options.rememberRequests(&a.Options, &w.table)
	if !w.hasRows && a.RankCut == "" && a.RankUntil == "" {
		return w, nil
	}
	// By default the evaluation keeps its length, so that the new days train in their turn.
	r := &w.source.Window
	evaluatedMS := r.UntilMS - r.CutMS
	err = w.chooseWindow(ctx, cmp.Or(a.RankCut, a.options.RankCut), lastMS, func() int64 { return max(r.StartMS, r.UntilMS-evaluatedMS) })
	if err == nil && g.old.Meta().Ranking == nil {
		err = w.checkFirstLabels(ctx)
	}
	return w, err
}

// checkFirstLabels refuses the first impressions of a data set if none that trains has a label. All
// later days would keep an encoding and scales that were fitted on next to nothing.
func (w *rankingWriter) checkFirstLabels(ctx context.Context) error {
	r := &w.source.Window
	var hasLabel bool
	query := fmt.Sprintf("SELECT EXISTS (FROM impressions WHERE l <> 0 AND t >= %d AND t < %d)", r.StartMS, r.CutMS)
	if err := w.db.queryRow(ctx, query, &hasLabel); err != nil || hasLabel {
		return err
	}
	return fmt.Errorf("requests: no impression for training, from %s to %s, has a label, and the first impressions fix how all later rankers "+
		"read features and counters: want them together with those of later days, or an import with an earlier cut",
		formatTime(r.StartMS), formatTime(r.CutMS))
}

// continueWindow gives a writer the window, the labels and the features of the old data set. If
// that had no impressions, they come from the options. lastMS is the time of its last impression.
func (a *addition) continueWindow(ctx context.Context, w *rankingWriter, g *growth) (lastMS int64, err error) {
	old, r := g.old.Meta(), &w.source.Window
	if old.Ranking == nil {
		r.Labels = a.Labels
		r.StartMS = g.findWindowStart()
		r.CutMS, r.UntilMS = r.StartMS, r.StartMS
		w.table.features = listFeatures(a.Numbers, a.Categories)
		return math.MinInt64, a.checkLabels()
	}
	r.Labels = old.Ranking.Labels
	r.Features = old.Ranking.Features
	r.CutMS, r.UntilMS = old.Ranking.CutMS, old.Ranking.UntilMS
	var names []string
	for _, f := range r.Features.ListFeatures() {
		names = append(names, f.Name)
	}
	numbers, _ := r.Features.CountFeatures()
	for _, c := range []struct {
		option      string
		given, kept []string
	}{{"labels", a.Labels, r.Labels}, {"numbers", a.Numbers, names[:numbers]}, {"categories", a.Categories, names[numbers:]}} {
		if len(c.given) > 0 && !slices.EqualFunc(c.given, c.kept, strings.EqualFold) {
			return 0, fmt.Errorf("%s %q: the data set has %q, which its rankers read: want these, none, or a new import", c.option, c.given, c.kept)
		}
	}
	a.Labels = r.Labels
	w.table.features = listFeatures(names[:numbers], names[numbers:])
	for i, f := range r.Features.ListFeatures() {
		w.table.features[i].isShown = f.InImpressions
		w.table.features[i].isListed = f.InCatalogue
		w.table.features[i].isFixed = true
	}
	r.StartMS, lastMS, err = g.old.FindShownSpan(ctx)
	r.StartMS = min(r.StartMS, r.CutMS)
	return lastMS, err
}

// findWindowStart returns the first time at which a ranker may see all actions from which the
// import has computed its vectors. A data set that has grown no longer has the import's cut, so it
// takes a time that cannot be earlier.
func (g *growth) findWindowStart() int64 {
	old := g.old.Meta()
	lastMS := old.CutMS
	if old.Origin != "" {
		lastMS = old.LastMS
		if g.imported != nil {
			lastMS = g.imported.EndMS
		}
	}
	if lastMS%dayMS == 0 { // perhaps only a date
		return lastMS + dayMS
	}
	return lastMS + 1
}

// findUnlearned returns what the old data set and the day's files have of an item, without the
// parts that come from actions.
func (g *growth) findUnlearned(id string) dataset.Item {
	x := dataset.Item{ID: id}
	n, found := g.pool.number[id]
	if !found {
		return x
	}
	if g.options.Items != "" {
		x.Text, x.Interest = g.pool.items[n].Text, g.pool.items[n].Interest
	}
	if g.options.Vectors != "" && g.space.isSettled(int(n)) {
		x.Vector = slices.Clone(g.space.vectors.ReadRow(int(n), make([]float32, g.space.vectors.Cols)))
	}
	return x
}
