package importer

import (
	"cmp"
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/importer/standin"
	"github.com/ringleader-dev/ringleader/dataset/impressions"
	"github.com/ringleader-dev/ringleader/dataset/internal/duck"
	"github.com/ringleader-dev/ringleader/internal/spelling"
)

// rankingWriter gives a complete data set its requests, in an import and in an addition alike.
type rankingWriter struct {
	db       *database
	o        *Options
	table    shownTable
	hasRows  bool // the table impressions exists
	source   impressions.Source
	daily    []dailyLog // of the option daily-requests
	surfaces []int32    // the source's number of each row of the table shown_surfaces

	// readServed creates the table impressions in place of readImpressions. It may be nil.
	readServed func(context.Context) error

	skipped []string // dates whose new impressions are left out

	words *standin.Words // nil: texts do not place items
	// findStored returns what an old data set of version 2 has of an item and does not owe to
	// actions. It is nil in an import.
	findStored func(id string) dataset.Item
}

// readTables reads the impressions and the features of the items. The tables described, users and
// items must exist. g is nil in an import.
func (w *rankingWriter) readTables(ctx context.Context, g *growth) error {
	db, t := w.db, &w.table
	if err := db.readItemFeatures(ctx, w.o, t.features); err != nil {
		return err
	}
	if w.readServed != nil {
		err := w.readServed(ctx)
		if w.hasRows = err == nil; err != nil && !errors.Is(err, errNoRows) {
			return fmt.Errorf("served: %w", err)
		}
	} else if len(t.sources) > 0 {
		err := db.readImpressions(ctx, w.o, t)
		if w.hasRows = err == nil; err != nil && !(db.adding && isEmptyTable(err)) {
			return fmt.Errorf("requests: %w", err)
		}
	}
	if len(w.daily) > 0 {
		if err := w.checkDailyImpressions(ctx, g); err != nil {
			return fmt.Errorf("daily-requests: %w", err)
		}
	}
	if w.hasRows && g != nil {
		rows, _, err := db.deleteUsers(ctx, "impressions", g.isErased)
		if err != nil {
			return err
		}
		if rows > 0 {
			t.leftOut = append(t.leftOut, fmt.Sprint(rows, " of erased users"))
		}
	}
	if w.hasRows {
		if err := db.matchIDs(ctx, w.o); err != nil {
			return fmt.Errorf("requests: %w", err)
		}
		if err := db.dropUnwanted(ctx, t); err != nil {
			return fmt.Errorf("requests: %w", err)
		}
		if err := w.leaveOutSkipped(ctx); err != nil {
			return err
		}
	}
	return db.groupItemFeatures(ctx, w.o, t.features)
}

// findLastShown returns the time of the last new impression, or the least time if there is none.
func (w *rankingWriter) findLastShown(ctx context.Context) (lastMS int64, err error) {
	if !w.hasRows {
		return math.MinInt64, nil
	}
	err = w.db.QueryRow(ctx, fmt.Sprintf("SELECT coalesce(max(t), %d) FROM impressions", int64(math.MinInt64+1)), &lastMS)
	return lastMS, err
}

// writeRanking writes the requests into the complete data set in a folder. w.source has the window,
// and in an addition all that concerns the old data set.
func (w *rankingWriter) writeRanking(ctx context.Context, dir string, m *dataset.Meta) (_ dataset.Meta, err error) {
	db, s := w.db, &w.source
	w.listColumns()
	if w.hasRows {
		features := &featureFile{}
		defer func() { err = errors.Join(err, features.close()) }()
		if err := w.sortImpressions(ctx, features); err != nil {
			return *m, fmt.Errorf("requests: %w", err)
		}
		s.EachUser = func(use func(string, []impressions.Impression) error) error {
			return w.eachShownUser(ctx, features, use)
		}
	}
	for i, f := range w.table.features {
		if !f.isShown && f.isListed {
			s.FromCatalogue = append(s.FromCatalogue, i)
		}
	}
	if db.hasItemFeatures {
		s.EachItemFeatures = func(use func(string, []float32, []int32) error) error { return w.eachItemFeatures(ctx, use) }
	}
	s.Tables.HasOwnVectors = !standin.Made(m)
	s.Tables.HasUnchosenItems = w.o.AllItems
	s.Tables.DescribeItems = func(items []dataset.Item) error { return w.describeItems(ctx, m, items) }
	s.Report = func(summary *impressions.Outcome, m *dataset.Meta) (err error) {
		w.report(summary)
		m.Leaks, err = checkLeaks(summary, s.Old, w.o.Waivers, w.adviseShift(&summary.Leak))
		for _, leak := range m.Leaks {
			db.decide(w.o, "warning", "%s", leak.Reason)
		}
		m.Import = db.decisions
		return err
	}
	meta, err := impressions.Write(ctx, dir, db.dir, s)
	if err != nil {
		return meta, fmt.Errorf("requests: %w", err)
	}
	return meta, nil
}

// listColumns gives the source the columns that the data set does not have yet.
func (w *rankingWriter) listColumns() {
	s := &w.source
	s.Position = w.table.position
	for _, f := range w.table.features {
		columns := &s.Categories
		if f.isNumber {
			columns = &s.Numbers
		}
		if f.index == len(*columns) {
			named := dataset.Feature{Name: f.name, InImpressions: f.isShown, InCatalogue: f.isListed}
			*columns = append(*columns, dataset.ArchiveColumn{Feature: named, AfterMS: w.table.oldLastMS})
		}
	}
}

// eachItemFeatures implements impressions.Source.EachItemFeatures.
func (w *rankingWriter) eachItemFeatures(ctx context.Context, use func(string, []float32, []int32) error) error {
	reader := newFeatureReader(&w.source.Names, w.table.features, func(f *feature) bool { return f.isInFile })
	var numbers []float32
	var rows []int32
	return w.db.QueryValues(ctx, "SELECT id"+reader.columnsSQL()+" FROM item_features ORDER BY id", func(row []driver.Value) error {
		numbers, rows = reader.appendRow(numbers[:0], rows[:0], row[1:])
		return use(row[0].(string), numbers, rows)
	})
}

// describeItems implements dataset.TablesSource.DescribeItems. It reads only the files of items
// and vectors. A text from the log would give away that somebody has acted on the item.
func (w *rankingWriter) describeItems(ctx context.Context, m *dataset.Meta, items []dataset.Item) error {
	byID := make(map[string]*dataset.Item, len(items))
	for i := range items {
		x := &items[i]
		byID[spelling.Canonical(x.ID)] = x
		if w.findStored != nil {
			*x = w.findStored(x.ID)
		}
	}
	if w.o.Items != "" {
		err := w.db.QueryValues(ctx, "SELECT id, text, interest FROM described WHERE id IS NOT NULL ORDER BY id", func(row []driver.Value) error {
			if x := byID[spelling.Canonical(row[0].(string))]; x != nil {
				x.Text = cmp.Or(row[1].(string), x.Text)
				x.Interest = cmp.Or(row[2].(string), x.Interest)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	if w.o.Vectors != "" {
		return w.readVectors(ctx, m, byID)
	}
	for i := range items {
		if x := &items[i]; x.Vector == nil {
			x.Vector = standin.PlaceText(m, w.words, x.Text)
		}
	}
	return nil
}

// readVectors gives the items that have none yet their usable vectors from the table vectors.
func (w *rankingWriter) readVectors(ctx context.Context, m *dataset.Meta, byID map[string]*dataset.Item) error {
	ids, err := w.db.QueryTexts(ctx, "SELECT DISTINCT id FROM vectors WHERE id IS NOT NULL AND v IS NOT NULL ORDER BY id")
	if err != nil {
		return err
	}
	ids = slices.DeleteFunc(ids, func(id string) bool {
		x := byID[spelling.Canonical(id)]
		return x == nil || x.Vector != nil
	})
	for some := range slices.Chunk(ids, idsAtATime) {
		p := newPool(nil)
		var quoted []string
		for _, id := range some {
			p.addItem(dataset.Item{ID: id}, false)
			quoted = append(quoted, duck.QuoteText(id))
		}
		if _, err := w.db.readOwnVectors(ctx, p, "SELECT unnest(["+strings.Join(quoted, ", ")+"]) AS id"); err != nil {
			return err
		}
		for _, x := range p.items {
			if len(x.Vector) == m.VectorDim {
				byID[spelling.Canonical(x.ID)].Vector = x.Vector
			}
		}
	}
	return nil
}

// report accounts for every impression, and warns about what would make the ranker wrong.
func (w *rankingWriter) report(s *impressions.Outcome) {
	say := func(what, format string, args ...any) { w.db.decide(w.o, what, format, args...) }
	r, leftOut := s.Ranking, w.table.leftOut
	if s.Repeated > 0 {
		leftOut = append(leftOut, fmt.Sprint(s.Repeated, " that their request has already"))
	}
	if s.NewExpired > 0 {
		leftOut = append(leftOut, fmt.Sprint(s.NewExpired, " before the days of the option keep-days"))
	}
	if len(w.table.sources) > 0 {
		relabelled := ""
		if s.Relabelled > 0 {
			relabelled = fmt.Sprintf(", %d of them to add a label to an impression that their request has already", s.Relabelled)
		}
		say("requests", "%d of %d impressions are used%s; left out: %s",
			s.New-s.Repeated-s.NewExpired, w.table.read, relabelled, cmp.Or(strings.Join(leftOut, ", "), "none"))
	}
	if s.LongRequests > 0 {
		say("requests", "%d requests have more than %d items, up to %d, and are split; if they are several pages, name the page with the option request-id",
			s.LongRequests, impressions.MaxItems, s.LongestRequest)
	}
	if s.Skipped > 0 {
		say("requests", "removed from the data set: %d impressions by the option skip-day", s.Skipped)
	}
	if s.Erased+s.Expired > 0 {
		say("requests", "removed from the data set: %d impressions of erased users, and %d by the option keep-days", s.Erased, s.Expired)
	}
	say("ranking", "%d impressions before %s feed the counters; %d train, and %d are of held-out users; %d from %s on are for evaluation; %d from %s on feed the counters",
		s.Earlier, formatTime(r.StartMS), s.Training, s.Heldout, s.Evaluated, formatTime(r.CutMS), s.Later, formatTime(r.UntilMS))
	for _, c := range []struct {
		impressions.Strangers
		kind string
	}{{s.UnknownUsers, "a user"}, {s.UnknownItems, "an item"}} {
		if c.Impressions > 0 {
			say("visitors", "%d impressions have %s without any action in the log, such as %q; the ranker uses them too", c.Impressions, c.kind, c.Example)
		}
	}
	if s.UnreadActions > 0 {
		say("ranking", "%d actions on items outside the catalogue have a type or a surface that no other action has, and the ranker does not read them", s.UnreadActions)
	}
	if slices.ContainsFunc(w.table.features, func(f feature) bool { return !f.isFixed }) {
		w.db.describeFeatures(w.o, r)
	}
	if blind := r.Features.DescribeBlindness(r.Coverage); blind != "" {
		say("warning", "%s", blind)
	}
	w.warnAboutLabels(s)
	for _, v := range r.Users {
		if v.Absent {
			say("warning", "the data set has no copy of the model behind the user vectors %q, so its requests lack them. "+
				"A trained ranker can still be served; to train another one on them, run data add-vectors", v.Name)
		}
	}
}

func (w *rankingWriter) warnAboutLabels(s *impressions.Outcome) {
	warn := func(format string, args ...any) { w.db.decide(w.o, "warning", format, args...) }
	for l, n := range s.Positives {
		if s.Known[l] == 0 && s.Training > 0 {
			warn("the window of %s is still open for all training impressions, so a ranker of this data set cannot predict it", s.Ranking.Labels[l])
		} else if n == 0 && s.Training > 0 {
			warn("no training impression has the label %s, so a ranker cannot learn it; a label is a value above 0, or true", s.Ranking.Labels[l])
		}
	}
	if s.Training == 0 {
		warn("no impression trains, so the data set can serve a ranker but not train one; the option rank-cut with end trains on all impressions from the start of the window")
	}
	if c := s.UnknownClickers; 4*c.Impressions > s.Leak.Labelled {
		warn("%d of %d impressions with a label are of users without any action, such as %q; do both logs have the same ids of users?",
			c.Impressions, s.Leak.Labelled, c.Example)
	}
}
