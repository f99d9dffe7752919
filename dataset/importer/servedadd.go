package importer

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/impressions"
	"github.com/ringleader-dev/ringleader/dataset/internal/duck"
	"github.com/ringleader-dev/ringleader/dataset/internal/table"
	"github.com/ringleader-dev/ringleader/dataset/served"
	"github.com/ringleader-dev/ringleader/dataset/served/join"
	"github.com/ringleader-dev/ringleader/internal/objection"
)

// servedRecord says what a data set has of a served log, so that a night reads only the pages whose
// labels can still change. It is the record dataset.ServedName.
type servedRecord struct {
	dataset.ServedTimes
	Windows []served.Window `json:"windows"` // in the order of the labels
	// Files has a hash of the names of each date's files. Another one shows that a server has
	// written a file late.
	Files map[string]string `json:"files"`
	// Later nights read a page again, and must leave it out again: on the days of the option
	// skip-day, and for the users whom the option where has removed. These have a hash of each such
	// user, by the days since 1970.
	SkippedDays []string           `json:"skipped_days,omitempty"`
	Unwanted    map[int64][]string `json:"unwanted,omitempty"`
}

// servedReader gives a rankingWriter the pages of a served log as its table of impressions.
type servedReader struct {
	*rankingWriter
	log         *join.Log
	g           *growth
	firstDay    string // see AddOptions
	old, record servedRecord

	listing *join.Listing
	tables  *join.Tables
	changed join.Spans // of the pages that get their labels
	ownMS   int64      // the time that the data set's own actions have passed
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
		return errors.New("served: want the option until with the last day to add, such as 2025-04-21, or with a time")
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
	r.record.EndMS = a.untilMS
	if !a.AllowFuture {
		r.record.EndMS = min(a.untilMS, a.Now.UnixMilli())
	}
	r.record.SkippedDays, r.record.OwnUntilMS = r.old.SkippedDays, r.old.OwnUntilMS
	g.served = &r.record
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
func (r *servedReader) readPages(ctx context.Context) (err error) {
	if r.listing, err = r.log.List(ctx); err != nil {
		return err
	}
	r.source.WindowsMS = nil
	for l, w := range r.record.Windows {
		r.source.WindowsMS = append(r.source.WindowsMS, w.MS)
		r.record.ClosedMS = append(r.record.ClosedMS, r.old.FindClosed(l))
	}
	r.chooseStart()
	r.findChanges()
	around := r.listing.FindContext(r.changed, join.FindLongest(r.record.Windows), r.record.EndMS)
	if len(around) == 0 {
		return errNoRows
	}
	if err := r.readRows(ctx, around); err != nil {
		return err
	}
	labels, err := r.readOwnActions(ctx, around)
	if err != nil {
		return err
	}
	outcomes, err := r.tables.LabelPages(ctx, labels)
	if err != nil {
		return err
	}
	if err := r.closeWindows(ctx, outcomes); err != nil {
		return err
	}
	columns, err := r.listFeatureSQL(ctx)
	if err != nil {
		return err
	}
	err = r.db.Exec(ctx, fmt.Sprintf(`CREATE TABLE impressions AS SELECT r.u, a.t, r.item AS i, coalesce(r.surface, '') AS s,
		a.request AS r, NULL::VARCHAR AS c, %s AS l%s FROM %s WHERE %s`, r.labelsSQL(), columns, join.LabelledSQL, r.changed.ContainSQL("a.t")))
	if err != nil {
		return err
	}
	if err := r.reportPages(ctx, outcomes); err != nil {
		return err
	}
	return r.leaveOutUnwanted(ctx)
}

// chooseStart sets the time from which the log's pages count.
func (r *servedReader) chooseStart() {
	r.record.StartMS = r.old.StartMS
	if r.firstDay != "" {
		r.record.StartMS = startOfDate(r.firstDay)
	} else if r.old.Windows == nil && r.table.oldLastMS >= r.listing.Dates[0].StartMS {
		// The shop's own impressions have the same pages under other ids.
		r.record.StartMS = r.table.oldLastMS + 1
		r.db.decide(r.o, "first day", "the served pages count after the data set's last impression, %s; --first-day sets another start", formatTime(r.table.oldLastMS))
	}
}

// findChanges finds the pages that the old data set lacks, or whose labels may differ from those
// that it has.
func (r *servedReader) findChanges() {
	longestMS := join.FindLongest(r.record.Windows)
	openMS := min(r.old.EndMS, r.record.EndMS) - impressions.TwinMS
	for l, w := range r.record.Windows {
		openMS = min(openMS, r.old.FindClosed(l)-w.MS)
	}
	if r.old.Windows != nil && !reflect.DeepEqual(r.old.Windows, r.record.Windows) {
		r.source.ReplacesLabels, openMS = true, math.MinInt64
		r.db.decide(r.o, "windows", "they have changed, so all pages that the log still has get new labels")
	} else if r.record.StartMS < r.old.StartMS {
		openMS = math.MinInt64
	}
	r.changed = join.Spans{{FromMS: openMS, EndMS: r.record.EndMS}}
	r.record.Files, r.record.Unwanted = map[string]string{}, map[int64][]string{}
	for _, date := range r.listing.Dates {
		if users := r.old.Unwanted[date.StartMS/dayMS]; users != nil {
			r.record.Unwanted[date.StartMS/dayMS] = users
		}
		if date.StartMS >= r.record.EndMS {
			continue
		}
		if r.record.Files[date.Name] = date.HashNames(); r.record.Files[date.Name] != r.old.Files[date.Name] {
			r.changed.AddDay(date.StartMS, longestMS)
		}
	}
	days := map[int64]bool{}
	for _, a := range r.g.pool.actions[r.g.lateActions:] {
		days[a.timeMS/dayMS] = true
	}
	for day := range days {
		r.changed.AddDay(day*dayMS, longestMS)
	}
	r.changed = r.changed.Clip(join.Span{FromMS: r.record.StartMS, EndMS: r.record.EndMS})
}

// readRows reads the dates of some spans, without the erased users, and keeps copies of those that
// the next night will need.
func (r *servedReader) readRows(ctx context.Context, spans join.Spans) (err error) {
	copies := &servedCopies{old: r.g.old, dir: filepath.Join(r.db.dir, "served-copies")}
	for _, f := range r.table.features {
		if f.name != r.table.position {
			copies.features = append(copies.features, strings.ToLower(f.name))
		}
	}
	if r.tables, err = join.NewTables(ctx, r.db.Conn, r.db.dir, r.listing, copies.features); err != nil {
		return err
	}
	dates := r.listing.SelectDates(spans)
	isCopied, err := copies.readDates(ctx, r.tables, dates)
	if err != nil {
		return err
	}
	for _, dir := range servedDirs {
		if len(r.g.erased) == 0 {
			break
		}
		rows, _, err := r.db.deleteUsers(ctx, join.RowTables[dir], r.g.isErased)
		if err != nil {
			return err
		}
		if rows > 0 {
			clear(isCopied)
			r.db.decide(r.o, "erased", "%d rows of the served %s are of erased users, and are left out", rows, dir)
		}
	}
	// The next night begins a window before today's end, and with the context of that.
	neededMS := r.record.EndMS - 2*max(join.FindLongest(r.record.Windows), dayMS) - dayMS
	for _, date := range dates {
		if span := date.Span(); span.EndMS > neededMS && span.EndMS <= r.record.EndMS {
			if err := copies.keepDate(ctx, r.tables, &date, isCopied[date.Name]); err != nil {
				return err
			}
		}
	}
	r.g.servedCopies = copies
	return r.tables.FindAnswers(ctx, r.record.EndMS)
}

// readOwnActions adds the actions of the new data set in some spans to the tables, and sets
// r.ownMS. It returns the labels with their types.
func (r *servedReader) readOwnActions(ctx context.Context, spans join.Spans) (labels []join.Label, err error) {
	g, m := r.g, r.g.old.Meta()
	known := map[string]bool{}
	for _, name := range m.Types {
		known[name] = true
	}
	for _, a := range g.pool.actions {
		known[a.kind] = true
	}
	all, isWanted := slices.Sorted(maps.Keys(known)), map[string]bool{}
	for l, w := range r.record.Windows {
		found, unknown := join.FindTypes(w, len(r.record.Windows), all)
		if unknown != "" {
			return nil, fmt.Errorf("windows %s: %q is no action type; there are %.500q: want one of them as the label, or after the time, as in %s:%s",
				w, unknown, all, served.Window{Label: w.Label, MS: w.MS}, all[0])
		}
		labels = append(labels, join.Label{Window: w, Kinds: found, CountFromMS: max(r.old.FindClosed(l), r.record.StartMS)})
		for _, kind := range found {
			isWanted[kind] = true
		}
	}
	var own []action
	var traffic dataset.Traffic
	keep := func(a action) {
		if isWanted[a.kind] && spans.Touch(join.Span{FromMS: a.timeMS, EndMS: findEndOfAction(a.timeMS)}) {
			own = append(own, a)
		}
	}
	for _, a := range g.pool.actions {
		traffic.Add(a.user, a.timeMS)
		keep(a)
	}
	err = g.eachKeptUser(ctx, func(s dataset.Sequence) error {
		traffic.Add(s.ID, s.TimeMS...)
		for i := s.Past(spans[0].FromMS - dayMS); i < len(s.Item); i++ {
			keep(action{user: s.ID, timeMS: s.TimeMS[i], item: s.Item[i], kind: m.Types[s.Action[i]]})
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	r.ownMS = findEndOfAction(traffic.Span().LastMS)
	path := filepath.Join(r.db.dir, "own-actions.parquet")
	err = table.WriteFile(path, len(own),
		table.TextField("u", func(i int) string { return own[i].user }),
		table.TextField("item", func(i int) string { return g.pool.items[own[i].item].ID }),
		table.Int64Field("time_ms", func(i int) int64 { return own[i].timeMS }),
		table.TextField("action", func(i int) string { return own[i].kind }))
	if err != nil {
		return nil, err
	}
	return labels, r.tables.AddOwnActions(ctx, path)
}

// findEndOfAction returns the first time after an action. One at midnight may have only a date.
func findEndOfAction(timeMS int64) int64 {
	if timeMS%dayMS == 0 {
		return timeMS + dayMS
	}
	return timeMS + 1
}

func startOfDate(date string) int64 {
	day, _ := time.Parse(time.DateOnly, date) // an impossible date is before all others
	return day.UnixMilli()
}

// closeWindows closes each label's windows up to the time that all sources of its actions have
// passed. Before that, a missing action proves nothing.
//
// The running servers are such sources. So are the data set's own actions, unless clients post the
// label's actions and the own ones add none to them. If the last 24 hours have no row at all, the
// files of all sources may still be on their way.
func (r *servedReader) closeWindows(ctx context.Context, outcomes []join.Outcome) error {
	var newestMS int64
	query := "SELECT coalesce(max(t), 0) + 1 FROM (SELECT t FROM answers UNION ALL SELECT t FROM acted)"
	if err := r.db.QueryRow(ctx, query, &newestMS); err != nil {
		return err
	}
	endMS, reason := r.record.EndMS, ""
	if writtenMS := served.FindWrittenMS(r.listing.Writers, r.o.Now); writtenMS < endMS {
		endMS, reason = writtenMS, "the servers have written no later rows yet"
	}
	if newestMS = max(newestMS, r.ownMS); newestMS <= endMS-dayMS {
		endMS, reason = newestMS, "the last day has no page and no action"
	}
	for l, w := range r.record.Windows {
		closedMS, why := endMS, reason
		if o := outcomes[l]; r.ownMS < endMS && (o.HasOwn || !o.HasPosted) {
			closedMS, why = r.ownMS, "the data set's own actions end there"
		}
		if r.record.ClosedMS[l] = max(r.record.ClosedMS[l], closedMS); r.record.ClosedMS[l] < r.record.EndMS {
			r.db.decide(r.o, "served", "the windows of %s close only up to %s, because %s", w.Label, formatTime(r.record.ClosedMS[l]), why)
		}
	}
	return nil
}

// labelsSQL returns impressions.Impression.Labels. A label is unknown until its window has closed,
// even if the user has acted already: otherwise the newest pages would have only positive labels.
func (r *servedReader) labelsSQL() string {
	var bits []string
	for l, w := range r.record.Windows {
		bits = append(bits, fmt.Sprintf("CASE WHEN a.t > %d THEN %d ELSE coalesce(x.l, 0) & %d END", min(r.record.ClosedMS[l], r.record.EndMS)-w.MS, impressions.UnknownBit(l), 1<<l))
	}
	return "CAST(" + strings.Join(bits, " + ") + " AS INTEGER)"
}

// leaveOutUnwanted is dropUnwanted for pages that earlier nights have read too.
func (r *servedReader) leaveOutUnwanted(ctx context.Context) error {
	const hashSQL = "substr(md5(%s), 1, 16)"
	if r.db.hasUnwanted {
		var day int64
		var hash string
		query := fmt.Sprintf("SELECT DISTINCT t // %d, "+hashSQL+" FROM answers WHERE u IN (%s)", dayMS, "u", unwantedSQL)
		err := r.db.QueryRows(ctx, query, []any{&day, &hash}, func() error {
			r.record.Unwanted[day] = append(r.record.Unwanted[day], hash)
			return nil
		})
		if err != nil {
			return err
		}
	}
	statements := []string{"CREATE TABLE barred(day BIGINT, hash VARCHAR)"}
	for day, hashes := range r.record.Unwanted {
		hashes = slices.Compact(slices.Sorted(slices.Values(hashes)))
		r.record.Unwanted[day] = hashes
		statements = append(statements, fmt.Sprintf("INSERT INTO barred SELECT %d, unnest(string_split(%s, ' '))", day, duck.QuoteText(strings.Join(hashes, " "))))
	}
	if len(r.record.Unwanted) == 0 {
		return nil
	}
	if err := r.db.Exec(ctx, statements...); err != nil {
		return err
	}
	condition := fmt.Sprintf("EXISTS (FROM barred WHERE day = t // %d AND hash = "+hashSQL+")", dayMS, duck.WholeNumberSQL("u"))
	return r.db.leaveOut(ctx, &r.table, condition, unwantedReason)
}

// reportPages accounts for every row and every action, and objects to early actions.
func (r *servedReader) reportPages(ctx context.Context, outcomes []join.Outcome) error {
	t := &r.table
	var repeated, anonymous, previews, firstMS, lastMS int64
	query := fmt.Sprintf(`SELECT count(*), count(*) FILTER (is_repeat), count(*) FILTER (a.u IS NULL AND NOT is_repeat),
		count(*) FILTER (is_preview AND NOT is_repeat), coalesce(min(a.t), %[1]d), coalesce(max(a.t), %[1]d) FROM %s WHERE %s`,
		r.old.EndMS, join.AnsweredSQL, r.changed.ContainSQL("a.t"))
	if err := r.db.QueryRow(ctx, query, &t.read, &repeated, &anonymous, &previews, &firstMS, &lastMS); err != nil {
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
	lost, err := r.tables.CountLost(ctx, 1000*r.old.EndMS, 1000*r.record.EndMS)
	if err != nil {
		return err
	}
	r.db.decide(r.o, "served", "pages from %s to %s; the servers have dropped %d rows", formatTime(firstMS), formatTime(lastMS), lost)
	var found []objection.Objection
	for l, w := range r.record.Windows {
		var set, unknown int64
		query := fmt.Sprintf("SELECT count(*) FILTER (l & %d <> 0), count(*) FILTER (l & (%d) <> 0) FROM impressions", 1<<l, impressions.UnknownBit(l))
		if err := r.db.QueryRow(ctx, query, &set, &unknown); err != nil {
			return err
		}
		unmatched, all := served.CountUnmatched(outcomes[l].Matches)
		r.db.decide(r.o, "served", "%s: %d impressions have the label, and for %d the window is still open; %d of %d new actions match no page",
			w, set, unknown, unmatched, all)
		t.checkedMS = append(t.checkedMS, r.old.FindClosed(l)-w.MS)
		found = append(found, served.FindEarlyActions(w.Label, outcomes[l].Matches)...)
	}
	return r.o.Waivers.Check(found...)
}
