package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/impressions"
	"github.com/ringleader-dev/ringleader/dataset/internal/table"
	"github.com/ringleader-dev/ringleader/dataset/served"
)

// servedName is the servedRecord of a data set, below dataset.GrowthDir.
const servedName = "served.json"

// servedRecord says what a data set has of a served log, so that a night reads only the pages whose
// labels can still change.
type servedRecord struct {
	Windows []served.Window `json:"windows"`  // in the order of the labels
	StartMS int64           `json:"start_ms"` // earlier pages are not added
	EndMS   int64           `json:"end_ms"`   // windows have closed up to this time
	// Files has a hash of the names of each date's files. Another one shows that a server has
	// written a file late.
	Files map[string]string `json:"files"`
}

// servedReader gives a rankingWriter the pages of a served log as its table of impressions.
type servedReader struct {
	*rankingWriter
	log         *ServedLog
	g           *growth
	firstDay    string // see AddOptions
	old, record servedRecord
}

func (o *AddOptions) checkServed() error {
	switch {
	case o.Served == nil && o.Windows != nil:
		return errors.New("windows: want them only with the option served")
	case o.Served == nil:
		return nil
	case o.Requests+o.DailyRequests != "":
		return errors.New("served: want no requests or daily-requests with it; add those in a command of their own")
	case o.Labels != nil || o.RequestID+o.Position != "" || o.RequestShift != 0:
		return errors.New("served: want no labels, request-id, request-shift or position with it: the option windows names the labels, and the log has the rest")
	case o.Until == "":
		return errors.New("served: want the option until with the last day whose actions are complete, such as 2025-04-21")
	}
	return nil
}

// openServed chooses the windows. The first ones also name the labels of a data set without any.
func (a *addition) openServed(ctx context.Context, w *rankingWriter, g *growth) (*servedReader, error) {
	r := &servedReader{rankingWriter: w, log: a.Served, g: g, firstDay: a.FirstDay}
	if g.served != nil {
		r.old = *g.served
	}
	if r.record.Windows = a.Windows; a.Windows == nil {
		r.record.Windows = r.old.Windows
	}
	if r.record.Windows == nil {
		return nil, errors.New("windows: want the labels with the time in which an action counts for a page, such as click=30m,buy=7d")
	}
	r.record.EndMS = startOfDate(a.Until) + dayMS
	if err := g.old.UseKeptRequests(ctx); err != nil {
		return nil, fmt.Errorf("requests: %w", err)
	}
	var named []string
	for _, window := range r.record.Windows {
		named = append(named, window.Label)
	}
	was := g.old.Meta().Ranking
	if was == nil {
		a.Labels = named
		return r, nil
	}
	var ordered []served.Window
	for _, label := range was.Labels {
		if i := slices.IndexFunc(named, func(name string) bool { return strings.EqualFold(name, label) }); i >= 0 {
			ordered = append(ordered, r.record.Windows[i])
		}
	}
	if len(ordered) != len(was.Labels) || len(ordered) != len(named) {
		return nil, fmt.Errorf("windows for %q: the data set has the labels %q, which its rankers read: want a window for each of these, or a new import", named, was.Labels)
	}
	r.record.Windows = ordered
	return r, nil
}

// readPages creates the table impressions. It returns errNoRows if there is no page to read.
func (r *servedReader) readPages(ctx context.Context) error {
	db, windows := r.db, r.record.Windows
	files, err := r.log.listFiles(ctx)
	if err != nil {
		return err
	}
	r.g.served, r.source.WindowsMS = &r.record, nil
	for _, w := range windows {
		r.source.WindowsMS = append(r.source.WindowsMS, w.MS)
	}
	// An action of the pages that are read may belong to an earlier page, and so may a request's
	// id.
	fromMS := r.chooseStart(files)
	contextMS := fromMS - max(findLongest(windows), dayMS)
	var wanted []string
	for _, f := range r.table.features {
		wanted = append(wanted, strings.ToLower(f.name))
	}
	logged, err := db.loadServed(ctx, r.log, files, contextMS, r.record.EndMS, wanted)
	if err != nil {
		return err
	}
	types, err := r.loadOwnActions(ctx, fromMS-findLongest(windows))
	if err == nil {
		err = r.limitEnd(ctx)
	}
	if err == nil {
		err = db.labelPages(ctx, windows, types)
	}
	if err != nil {
		return err
	}
	columns, err := r.listFeatureSQL(ctx, logged)
	if err != nil {
		return err
	}
	err = db.exec(ctx, fmt.Sprintf(`CREATE TABLE impressions AS SELECT r."user" AS u, a.t, r.item AS i, coalesce(r.surface, '') AS s,
		a.request AS r, NULL::VARCHAR AS c, %s AS l%s FROM %s WHERE a.t >= %d`, r.labelsSQL(), columns, labelledSQL, fromMS))
	if err != nil {
		return err
	}
	return r.reportPages(ctx, fromMS)
}

// chooseStart returns the time of the first page whose labels may differ from what the old data set
// has, and completes the record.
func (r *servedReader) chooseStart(files []served.File) int64 {
	names := map[string][]string{}
	firstMS, changedMS := int64(math.MaxInt64), min(r.old.EndMS, r.record.EndMS)
	for _, f := range files {
		if firstMS = min(firstMS, startOfDate(f.Date)); startOfDate(f.Date) < r.record.EndMS {
			names[f.Date] = append(names[f.Date], f.Name)
		}
	}
	r.record.Files = map[string]string{}
	for date := range names {
		r.record.Files[date] = fmt.Sprintf("%016x", uint64(impressions.HashName(strings.Join(names[date], "\n"))))
		if r.record.Files[date] != r.old.Files[date] {
			changedMS = min(changedMS, startOfDate(date))
		}
	}
	for _, a := range r.g.pool.actions[r.g.lateActions:] {
		changedMS = min(changedMS, a.timeMS)
	}
	r.record.StartMS = r.old.StartMS
	if r.firstDay != "" {
		r.record.StartMS = startOfDate(r.firstDay)
	} else if r.old.Windows == nil && r.table.oldLastMS >= firstMS {
		// The shop's own impressions have the same pages under other ids.
		r.record.StartMS = r.table.oldLastMS + 1
		r.db.decide(r.o, "first day", "the served pages count after the data set's last impression, %s; --first-day sets another start", formatTime(r.table.oldLastMS))
	}
	if r.old.Windows != nil && !reflect.DeepEqual(r.old.Windows, r.record.Windows) {
		r.source.ReplacesLabels, changedMS = true, firstMS
		r.db.decide(r.o, "windows", "they have changed, so all pages that the log still has get new labels")
	} else if r.record.StartMS < r.old.StartMS {
		changedMS = firstMS
	}
	return max(firstMS, r.record.StartMS, changedMS-findLongest(r.record.Windows))
}

// loadOwnActions adds the actions of the new data set from a time on to the table acted. It returns
// the types of each window.
func (r *servedReader) loadOwnActions(ctx context.Context, fromMS int64) (types [][]string, err error) {
	g, m := r.g, r.g.old.Meta()
	var own []action
	known := map[string]bool{}
	keep := func(a action) {
		if known[a.kind] = true; a.timeMS >= fromMS && a.timeMS < r.record.EndMS {
			own = append(own, a)
		}
	}
	for _, a := range g.pool.actions {
		keep(a)
	}
	err = g.eachKeptUser(ctx, func(s dataset.Sequence) error {
		for i := s.Past(fromMS); i < len(s.Item); i++ {
			keep(action{user: s.ID, timeMS: s.TimeMS[i], item: s.Item[i], kind: m.Types[s.Action[i]]})
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	for _, name := range m.Types {
		known[name] = true
	}
	for _, w := range r.record.Windows {
		all := slices.Sorted(maps.Keys(known))
		found, unknown := findTypes(w, len(r.record.Windows), all)
		if types = append(types, found); unknown != "" {
			return nil, fmt.Errorf("windows %s: %q is no action type; there are %.500q: want one of them as the label, or after the time, as in %s:%s",
				w, unknown, all, served.Window{Label: w.Label, MS: w.MS}, all[0])
		}
	}
	path := filepath.Join(r.db.dir, "own-actions.parquet")
	err = table.WriteFile(path, len(own),
		table.TextField("u", func(i int) string { return own[i].user }),
		table.TextField("i", func(i int) string { return g.pool.items[own[i].item].ID }),
		table.Int64Field("t", func(i int) int64 { return own[i].timeMS }),
		table.TextField("kind", func(i int) string { return own[i].kind }))
	if err != nil {
		return nil, err
	}
	return types, r.db.exec(ctx, fmt.Sprintf("INSERT INTO acted SELECT %s, %s, t, kind, NULL, false, NULL FROM read_parquet(%s, hive_partitioning = false)",
		wholeNumberSQL("u"), wholeNumberSQL("i"), quoteText(escapePattern(path))))
}

// limitEnd keeps windows from closing in a time of which nothing is known. If the day of the option
// until has no page and no action, its logs may not have arrived, and a missing action proves
// nothing. Windows then close only up to the newest row, and a later call closes the others. After
// a day that was really empty, that merely delays some labels.
func (r *servedReader) limitEnd(ctx context.Context) error {
	var newestMS int64
	query := "SELECT coalesce(max(t), 0) FROM (SELECT t FROM answers UNION ALL SELECT t FROM acted)"
	if err := r.db.queryRow(ctx, query, &newestMS); err != nil {
		return err
	}
	if endMS := max(newestMS+1, r.old.EndMS); newestMS < r.record.EndMS-dayMS && endMS < r.record.EndMS {
		r.record.EndMS = endMS
		r.db.decide(r.o, "served", "the day of the option until has no page and no action, so windows close only up to %s", formatTime(endMS))
	}
	return nil
}

// labelsSQL returns impressions.Impression.Labels. A label is unknown until its window has closed,
// even if the user has acted already: otherwise the newest pages would have only positive labels.
func (r *servedReader) labelsSQL() string {
	var bits []string
	for l, w := range r.record.Windows {
		bits = append(bits, fmt.Sprintf("CASE WHEN a.t > %d THEN %d ELSE coalesce(x.l, 0) & %d END", r.record.EndMS-w.MS, impressions.UnknownBit(l), 1<<l))
	}
	return "CAST(" + strings.Join(bits, " + ") + " AS INTEGER)"
}

// listFeatureSQL decides which features the pages supply, and returns their columns, each after a
// comma.
func (r *servedReader) listFeatureSQL(ctx context.Context, logged []string) (columns string, _ error) {
	t := &r.table
	have, err := r.db.describeColumns(ctx, "page_rows")
	if err != nil {
		return "", err
	}
	t.usePosition(cmp.Or(t.position, dataset.PositionName))
	unused := map[string]bool{}
	for _, name := range logged {
		unused[name] = true
	}
	for i := range t.features {
		f := &t.features[i]
		name := strings.ToLower(f.name)
		number, text := "NULL::DOUBLE", "NULL::VARCHAR"
		switch {
		case f.name == t.position:
			number = fmt.Sprintf(`r."position" + %d`, r.findFirstPosition()-1)
		case unused[name]:
			if number = "r." + quoteName(served.NumberPrefix+name); hasColumns(have, served.TextPrefix+name) {
				text = "r." + quoteName(served.TextPrefix+name)
			}
			if f.isFixed && !f.isShown { // servers log it only once their data set has it
				r.source.OrFromCatalogue = append(r.source.OrFromCatalogue, i)
			}
		case !f.isFixed && !f.isListed:
			return "", fmt.Errorf("%s %q: no request has sent this feature, and the option items has no such column; the log has %.1000q", f.option(), f.name, logged)
		case !f.isShown:
			continue
		}
		delete(unused, name)
		value, err := r.readFeatureSQL(ctx, f, number, text)
		if err != nil {
			return "", err
		}
		f.isShown = true
		columns += ", " + value + " AS " + f.as
	}
	if len(unused) > 0 {
		r.db.decide(r.o, "unused", "features of the served log: %.2000s; the options numbers and categories name the ones that rankers read",
			strings.Join(slices.Sorted(maps.Keys(unused)), ", "))
	}
	return columns, nil
}

// findFirstPosition returns 0 if the data set's own impressions count places from 0, and else 1.
func (r *servedReader) findFirstPosition() int32 {
	if was := r.g.old.Meta().Ranking; was != nil && was.Positions != nil && was.Positions.Places[0] == 0 {
		return 0
	}
	return 1
}

// readFeatureSQL returns a feature's value, given its two columns. See served.Feature.
func (r *servedReader) readFeatureSQL(ctx context.Context, f *feature, number, text string) (string, error) {
	if !f.isNumber {
		return fmt.Sprintf("coalesce(%s, CAST(TRY_CAST(CASE WHEN %[2]s = floor(%[2]s) THEN %[2]s END AS HUGEINT) AS VARCHAR), CAST(%[2]s AS VARCHAR))", text, number), nil
	}
	value := fmt.Sprintf("coalesce(CAST(%s AS FLOAT), CASE WHEN isfinite(TRY_CAST(%[2]s AS FLOAT)) THEN TRY_CAST(%[2]s AS FLOAT) END)", number, text)
	if !strings.HasPrefix(text, "r.") {
		return value, nil
	}
	var n int64
	var example string
	query := fmt.Sprintf("SELECT count(*), coalesce(min(%s), '') FROM page_rows r WHERE %s IS NULL AND NOT %s", text, value, missingFeatureSQL(text))
	if err := r.db.queryRow(ctx, query, &n, &example); err != nil || n == 0 {
		return value, err
	}
	if !r.o.SkipBad {
		return "", fmt.Errorf("numbers: %d rows of the served log have a text in %s, such as %.100q: want numbers; "+
			"a feature with names belongs in the option categories, and the option skip-bad reads such values as missing", n, f.name, example)
	}
	r.db.decide(r.o, "features", "%d rows have a text in %s, such as %.100q; it counts as missing", n, f.name, example)
	return value, nil
}

// reportPages accounts for every row from a time on.
func (r *servedReader) reportPages(ctx context.Context, fromMS int64) error {
	t := &r.table
	var repeated, anonymous, previews, lost, lastMS int64
	query := fmt.Sprintf(`SELECT count(*), count(*) FILTER (is_repeat), count(*) FILTER (a.u IS NULL AND NOT is_repeat),
		count(*) FILTER (is_preview AND NOT is_repeat), CAST(coalesce(sum(r.lost_rows), 0) AS BIGINT), coalesce(max(a.t), %[1]d)
		FROM page_rows r JOIN answers a USING (file, received_us) WHERE a.t >= %[1]d`, fromMS)
	if err := r.db.queryRow(ctx, query, &t.read, &repeated, &anonymous, &previews, &lost, &lastMS); err != nil {
		return err
	}
	for _, c := range []struct {
		rows   int64
		reason string
	}{{repeated, "of repeated requests"}, {anonymous, "without a user"}, {previews, "of a named arm, for users who had an assigned one"}} {
		if c.rows > 0 {
			t.leftOut = append(t.leftOut, fmt.Sprint(c.rows, " ", c.reason))
		}
	}
	if lastMS < r.record.EndMS-dayMS {
		r.db.decide(r.o, "warning", "the served log has no page after %s, although the actions go on; do the servers still write it?", formatTime(lastMS))
	}
	r.db.decide(r.o, "served", "pages from %s to %s; the servers have dropped %d rows", formatTime(fromMS), formatTime(r.record.EndMS), lost)
	for l, w := range r.record.Windows {
		var set, unknown int64
		query := fmt.Sprintf("SELECT count(*) FILTER (l & %d <> 0), count(*) FILTER (l & (%d) <> 0) FROM impressions", 1<<l, impressions.UnknownBit(l))
		if err := r.db.queryRow(ctx, query, &set, &unknown); err != nil {
			return err
		}
		r.db.decide(r.o, "served", "%s: %d impressions have the label, and for %d the window is still open", w, set, unknown)
		t.checkedMS = append(t.checkedMS, r.old.EndMS-w.MS)
	}
	if r.o.AllowFuture {
		return nil
	}
	return r.db.leaveOutFuture(ctx, r.o, t)
}
