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
	"github.com/ringleader-dev/ringleader/dataset/impressions"
)

// A ranker's window begins after the last action from which the import has computed item vectors,
// and never moves: an earlier request could find its own label in a vector. The ranker trains up to
// the window's cut, and is evaluated from there to its end. Later days move both.

// CutLastDay as Options.RankCut keeps the last 24 hours of the impressions for the evaluation.
const CutLastDay = "last-day"

// planImport reads the impressions of an import, and chooses the window. It returns nil without the
// option requests.
func (db *database) planImport(ctx context.Context, o *Options, m *dataset.Meta) (*rankingWriter, error) {
	if o.Requests == "" {
		return nil, nil
	}
	w := &rankingWriter{db: db, o: o}
	w.table = shownTable{sources: []string{o.Requests}, features: listFeatures(o.Numbers, o.Categories)}
	w.source.Labels = nameLabels(o.Labels)
	r := &w.source.Window
	var lastMS int64
	var hasOnlyDates bool
	query := fmt.Sprintf("SELECT coalesce(max(t) FILTER (t <= %d), %[1]d), bool_and(t %% %d = 0) FROM sorted", m.CutMS, dayMS)
	if err := db.QueryRow(ctx, query, &lastMS, &hasOnlyDates); err != nil {
		return nil, err
	}
	if r.StartMS = chooseWindowStart(m.CutMS, lastMS, hasOnlyDates); hasOnlyDates {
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

// chooseWindowStart returns the start of an import's window, given the last action up to the cut.
func chooseWindowStart(cutMS, lastMS int64, hasOnlyDates bool) int64 {
	if hasOnlyDates {
		return max(cutMS, lastMS+dayMS)
	}
	return max(cutMS, lastMS+1)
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
	case cut == CutAtEnd || cut == CutLastDay:
		r.UntilMS = endMS
	case w.db.adding:
		r.UntilMS = max(r.UntilMS, endMS)
	}
	switch cut {
	case CutAtEnd:
		r.CutMS = r.UntilMS
	case CutLastDay:
		r.CutMS = r.UntilMS - dayMS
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
	if err := w.db.QueryRow(ctx, query, &train, &evaluate); err != nil {
		return err
	}
	if train == 0 && w.o.Cut == CutAtEnd {
		return fmt.Errorf("cut %s: with the option requests, want a date that leaves some weeks of impressions after it. A ranker trains only on these, "+
			"because the item vectors know the actions up to the cut. To use all actions anyway, import with that date and --rank-cut %[1]s, "+
			"and then run data add without a source, which moves the cut to the end", CutAtEnd)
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
		if err := w.db.QueryRow(ctx, query, &all, &known, &example); err != nil {
			return err
		}
		if known == 0 {
			return fmt.Errorf("requests: all %d impressions have an unknown %s, such as %q: want the ids of the log", all, c.kind, example)
		}
	}
	return nil
}

// planRanking reads the impressions of an addition, and chooses the window. It returns nil if the
// new data set has no impressions.
func (a *addition) planRanking(ctx context.Context, db *database, g *growth) (*rankingWriter, error) {
	isAsked := a.Requests != "" || a.DailyRequests != "" || a.Served != nil
	if !a.old.HasImpressions() && !isAsked {
		return nil, nil
	}
	if a.old.Former != "" {
		return nil, errors.New("requests: the data set was upgraded from version 1, whose users have another order: want a new import")
	}
	w := &rankingWriter{db: db, o: &a.Options, words: g.space.words}
	w.table = shownTable{time: a.options.RequestTime, timeFormat: a.options.RequestFormat}
	if a.Served != nil {
		pages, err := a.openServed(ctx, w, g)
		if err != nil {
			return nil, err
		}
		w.readServed, w.table.sources = pages.readPages, []string{a.Served.Store.URL()}
	}
	lastMS, err := a.continueWindow(ctx, w, g)
	if isMissing(err) && !isAsked {
		g.say("requests", "left out, because this copy of the data set lacks their files; no ranker can be served on the result")
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	w.skipDays(a.SkipDays, g.served)
	if g.served != nil {
		w.source.TwinsBeforeMS = g.served.EndMS + impressions.TwinMS
	}
	w.source.IsErased, w.source.OpenEmbedder, w.source.LeavesShared = g.isErased, a.OpenEmbedder, a.LeavesShared
	if err := a.listRequestSources(ctx, w, g, lastMS); err != nil {
		return nil, err
	}
	if err := db.spareKnownUsers(ctx, g.old); err != nil {
		return nil, err
	}
	if err := w.readTables(ctx, g); err != nil {
		return nil, err
	}
	if w.source.Old == nil && !w.hasRows {
		g.served = nil
		g.say("warning", "there is no impression, so the options labels, numbers and categories are not stored; "+
			"repeat them with the first impressions")
		return nil, nil
	}
	if err := w.checkNewFeatures(); err != nil {
		return nil, err
	}
	if was := g.old.Meta().Ranking; was == nil || was.Tables == nil {
		if w.findStored = g.findUnlearned; was != nil {
			g.say("warning", "the data set's earlier impressions lack those of visitors without an action, and of later items, "+
				"so a ranker that trains on them predicts too many labels; a new import has them all")
		}
	}
	a.options.rememberRequests(&a.Options, &w.table)
	if err := w.checkVanishedLabels(ctx); err != nil {
		return nil, err
	}
	if w.hasRows && g.served != nil && a.Served == nil {
		ownMS, err := w.findLastShown(ctx)
		if err != nil {
			return nil, err
		}
		g.served.OwnUntilMS = max(g.served.OwnUntilMS, ownMS+1)
	}
	if !w.hasRows && a.RankCut == "" && a.RankUntil == "" {
		return w, nil
	}
	// By default the evaluation keeps its length, so that the new days train in their turn.
	r := &w.source.Window
	evaluatedMS := r.UntilMS - r.CutMS
	return w, w.chooseWindow(ctx, cmp.Or(a.RankCut, a.options.RankCut), lastMS, func() int64 { return max(r.StartMS, r.UntilMS-evaluatedMS) })
}

// listRequestSources gives a writer the files of impressions. lastMS is the time of the last
// impression that the data set has.
func (a *addition) listRequestSources(ctx context.Context, w *rankingWriter, g *growth, lastMS int64) error {
	if a.DailyRequests != "" {
		logs, err := a.chooseDailyRequests(ctx, g, max(lastMS, w.source.StartMS))
		if err != nil {
			return fmt.Errorf("daily-requests: %w", err)
		}
		w.table.sources, w.daily = listAdded(logs), logs
	}
	if a.Requests != "" {
		w.table.sources = append(w.table.sources, a.Requests)
	}
	return nil
}

// checkNewFeatures refuses a new feature that no table has supplied.
func (w *rankingWriter) checkNewFeatures() error {
	for _, f := range w.table.features {
		if !f.isFixed && !f.isShown && !f.isListed {
			return fmt.Errorf("%s %q: the data set lacks this column, and there is no new impression: want it with the first impressions that have it", f.option(), f.name)
		}
	}
	if w.o.Position != "" && !strings.EqualFold(w.o.Position, w.table.position) {
		return fmt.Errorf("position %q: there is no new impression: want it with impressions that have this column", w.o.Position)
	}
	return nil
}

// continueWindow gives a writer the window, the labels and the features of the old data set, and
// the further features of the options. lastMS is the time of its last impression.
func (a *addition) continueWindow(ctx context.Context, w *rankingWriter, g *growth) (lastMS int64, err error) {
	if err := g.old.UseKeptRequests(ctx); err != nil {
		return 0, fmt.Errorf("requests: %w", err)
	}
	s := &w.source
	if g.old.Meta().Ranking == nil {
		s.Labels, s.StartMS = nameLabels(a.Labels), g.findWindowStart()
		s.CutMS, s.UntilMS = s.StartMS, s.StartMS
		w.table.features = listFeatures(a.Numbers, a.Categories)
		return math.MinInt64, a.checkLabels()
	}
	*s = *impressions.Continue(g.old)
	if given := nameLabels(a.Labels); len(given) > 0 && !slices.EqualFunc(given, s.Labels, strings.EqualFold) {
		return 0, fmt.Errorf("labels %q: the data set has %q, which its rankers read: want these, none, or a new import", given, s.Labels)
	} else if len(given) == 0 {
		if a.Labels = a.options.Labels; a.Labels == nil {
			a.Labels = s.Labels
		}
	}
	a.Numbers, a.Categories = appendNewNames(s.Numbers, a.Numbers), appendNewNames(s.Categories, a.Categories)
	if err := a.checkFeatures(); err != nil {
		return 0, err
	}
	w.table.features, w.table.position = listFeatures(a.Numbers, a.Categories), s.Position
	for i := range w.table.features {
		f, columns := &w.table.features[i], s.Categories
		if f.isNumber {
			columns = s.Numbers
		}
		if f.isFixed = f.index < len(columns); f.isFixed {
			c := columns[f.index]
			f.isShown, f.isListed, f.afterMS = c.InImpressions, c.InCatalogue, c.AfterMS
			f.isOptional = c.Name == s.Position
		}
	}
	s.StartMS, lastMS, err = impressions.FindSpan(ctx, g.old)
	s.StartMS = min(s.StartMS, s.CutMS)
	w.table.oldLastMS = max(lastMS, 1)
	return lastMS, err
}

// appendNewNames returns the names of some columns, and then the given ones that they lack.
func appendNewNames(columns []dataset.ArchiveColumn, given []string) (names []string) {
	for _, c := range columns {
		names = append(names, c.Name)
	}
	for _, name := range given {
		if dataset.FindColumn(columns, name) < 0 {
			names = append(names, name)
		}
	}
	return names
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
