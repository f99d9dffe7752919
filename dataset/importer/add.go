package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/importer/standin"
	"github.com/ringleader-dev/ringleader/dataset/impressions"
	"github.com/ringleader-dev/ringleader/dataset/served"
	"github.com/ringleader-dev/ringleader/dataset/served/join"
)

// AddOptions are the options of Add. Those of Options that say how a log is read are the ones that
// the data set stores, unless they are set. Sources may be empty. Items or Vectors that are set put
// all their items into the catalogue, also those without an action. The cut is the last action,
// unless Cut or EvalDays is set. Split and Holdout have no effect.
//
// Requests has further impressions. A data set that has some already keeps its labels and features,
// and gains the further features that Numbers and Categories name. Without RankCut, the ranker's
// evaluation keeps its length and moves to the last impressions.
type AddOptions struct {
	Options
	// Add drops each action that is at least KeepDays days older than the last one. 0 keeps all.
	KeepDays float64
	// RoundVectors rounds the vectors of new items to half precision. The data set stores it.
	RoundVectors bool
	Cache        string // of dataset.Open, for the old data set; empty: a temporary one

	// These name text files with one id on each line, and may be empty. A retired item appears in
	// no list until it is restored. An erased user's rows are left out, also from later sources.
	RetireItems, RestoreItems, EraseUsers string

	// DailyLogs is a local folder of logs whose names begin with a date. Those up to the date Until
	// that the data set lacks are added. For a query they are the first source, all together.
	DailyLogs, Until string
	// FirstDay is the date of the first daily log to add. Empty: the data set's record tells, or
	// else its actions do.
	FirstDay string
	// DailyRequests is to Requests what DailyLogs is to Sources.
	DailyRequests string

	// Served has further impressions, up to Until, which may then be a time too. Windows define
	// their labels, and the data set stores them.
	Served  *join.Log
	Windows []served.Window
	// SkipDays are dates whose impressions are left out, also those that the data set has already.
	SkipDays []string

	untilMS int64 // the first time after Until

	// OpenEmbedder computes the user vectors of requests with the models that the data set keeps.
	// Without it, rankers that read such vectors can be served on the result, but not trained.
	OpenEmbedder impressions.OpenEmbedder
	// LeavesShared leaves the days of impressions that have not changed out of the folder, because
	// WriteToStore copies them.
	LeavesShared bool
	// Repeated is set if the call only checks the result of an earlier one, and has that result's
	// erasures. The call then ignores later erasures in the ledgers, and writes nothing to them.
	Repeated dataset.Erased
}

// Add writes a new data set with all of an old one, and the actions of further logs. Items, action
// types and surfaces keep their numbers, held-out users stay held out, and items keep their
// vectors. So a model of the old data set can read the new one. Rows that the data set has already
// count once. The old data set is only read, and readers see a complete new one or none.
// Add applies and extends the ledgers of package erasures.
func Add(ctx context.Context, old dataset.Source, o AddOptions) (meta dataset.Meta, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("add to %s: %w", old.URL(), cmp.Or(ctx.Err(), err))
		}
	}()
	if !(o.KeepDays >= 0 && o.KeepDays <= 36600) {
		return meta, fmt.Errorf("keep-days %g: want 0 (for all) to 36600", o.KeepDays)
	}
	if err := cmp.Or(o.checkServed(), o.checkDailyLogs(), o.checkSkipDays()); err != nil {
		return meta, err
	}
	if meta, err = dataset.ReadMeta(ctx, old); err != nil {
		return meta, err
	}
	a, err := newAddition(&meta, o)
	if err != nil {
		return meta, err
	}
	out, err := openOutput(a.Out, dataset.FindModes(old))
	if err != nil {
		return meta, err
	}
	defer func() { err = errors.Join(err, out.close(err == nil)) }()
	var copies fetched
	defer func() { err = copies.close(err) }()
	if err := copies.fetchInputs(ctx, &a.Options, &a.RetireItems, &a.RestoreItems, &a.EraseUsers); err != nil {
		return meta, err
	}
	cache := cmp.Or(o.Cache, filepath.Join(out.work.Path, "cache"))
	if err := dataset.PruneCache(cache, dataset.CacheLimit{}, a.Now); err != nil {
		return meta, err
	}
	data, err := dataset.Open(ctx, old, cache)
	if err != nil {
		return meta, err
	}
	defer func() { err = errors.Join(err, data.Close()) }()
	g, err := openGrowth(ctx, data)
	if err != nil {
		return meta, err
	}
	if meta, err = a.writeFolder(ctx, g, out); err != nil {
		return meta, err
	}
	if err := a.recordErasures(ctx, g); err != nil {
		return meta, err
	}
	return meta, out.publish()
}

// addition is one call of Add.
type addition struct {
	AddOptions // with the stored options and the defaults
	old        *dataset.Meta
	options    stored // for the new data set
	listed     string // query for the items that need no action to enter the catalogue
}

func newAddition(old *dataset.Meta, o AddOptions) (_ *addition, err error) {
	a := &addition{old: old, listed: listedSQL(o.Items != "", o.Vectors != "")}
	if old.HasLeaveOneOut() {
		return nil, errLeaveOneOut
	}
	if o.Vectors != "" && standin.Made(old) {
		return nil, errors.New("vectors: the import has computed the vectors of this data set, " +
			"and yours are of another space: want none, or a new import")
	}
	for _, p := range listPositive(old) {
		if o.Positive != nil && !slices.Contains(o.Positive, p) {
			return nil, fmt.Errorf("positive %q: want %q too, which is positive in the data set", o.Positive, p)
		}
	}
	had, err := readStored(old)
	if err != nil {
		return nil, err
	}
	strict := o.Positive != nil
	needsCatalogue := o.EraseUsers == "" || len(o.Sources) > 0 || o.Items+o.Vectors+o.Requests+o.DailyLogs+o.DailyRequests != "" || o.Served != nil
	had.fillIn(&o.Options)
	a.options = storedOf(&o.Options)
	if !needsCatalogue { // the stored files may be on another machine
		o.Items, o.Vectors, o.ItemText, o.Interest = "", "", nil, ""
	}
	if o.AllItems { // also those of the stored files
		a.listed = listedSQL(o.Items != "", o.Vectors != "")
	}
	a.options.Labels = had.Labels
	a.options.FoundFormat, a.options.strict = had.FoundFormat, strict
	a.options.RequestTime = had.RequestTime
	a.options.RequestFormat = had.RequestFormat
	a.options.RankCut = had.RankCut
	a.options.RoundVectors = o.RoundVectors || had.RoundVectors
	if old.Growth != nil { // an exception for one day must not hide the faults of later days
		a.options.SkipBad, a.options.AllowFuture = had.SkipBad, had.AllowFuture
	}
	o.Split = SplitTime
	o.Holdout = old.Holdout
	a.AddOptions = o
	a.Options, err = o.withDefaults()
	return a, err
}

// writeFolder reads the logs, and writes the new data set.
func (a *addition) writeFolder(ctx context.Context, g *growth, out *output) (meta dataset.Meta, err error) {
	db, err := openDatabase(ctx, out.work.Path, &a.Options)
	if err != nil {
		return *a.old, err
	}
	g.say = func(what, format string, args ...any) { db.decide(&a.Options, what, format, args...) }
	g.rows = newRowRecord(g, out.work.Path, a.LeavesShared)
	err = a.eraseListedUsers(ctx, g)
	if err == nil {
		err = a.applyLedgers(ctx, g)
	}
	if err == nil {
		g.lateActions = len(g.pool.actions)
		err = a.readLogs(ctx, db, g)
	}
	if err == nil {
		err = a.readItemLists(g)
	}
	if err == nil {
		db.ranking, err = a.planRanking(ctx, db, g)
	}
	if db.ranking != nil { // it still reads its tables
		defer func() { err = errors.Join(err, db.close()) }()
	} else {
		err = errors.Join(err, db.close())
	}
	if err != nil {
		return *a.old, err
	}
	g.options, g.name, g.sources = a.options, a.Name, listSources(&a.Options)
	g.evalDays, g.keepDays, g.findsStrays = a.EvalDays, a.KeepDays, true
	g.cut = func(firstMS, lastMS int64) (int64, error) { return a.chooseCut(g, firstMS, lastMS) }
	meta, err = g.writeFolder(ctx, out.dataDir(), func() []string { return db.decisions })
	if err != nil || db.ranking == nil {
		return meta, err
	}
	if a.KeepDays > 0 {
		db.ranking.source.KeepMS = g.endMS - int64(a.KeepDays*dayMS) + 1
	}
	return db.ranking.writeRanking(ctx, out.dataDir(), &meta)
}

func (a *addition) chooseCut(g *growth, firstMS, lastMS int64) (cutMS int64, err error) {
	cutMS = g.endMS
	if a.Cut == "" {
		cutMS -= int64(a.EvalDays * dayMS)
	} else if a.Cut != CutAtEnd {
		if cutMS, err = ParseTime(a.Cut); err != nil {
			return 0, fmt.Errorf("cut: %w", err)
		}
	}
	if cutMS < firstMS || cutMS > lastMS {
		return 0, fmt.Errorf("cut %s: want %s, or a time from the first action, %s, to the last one, %s",
			formatTime(cutMS), CutAtEnd, formatTime(firstMS), formatTime(lastMS))
	}
	g.say("cut", "%s; the last action is at %s", formatTime(cutMS), formatTime(lastMS))
	return cutMS, nil
}

// readLogs adds the sources, the items and the vectors to the pool of a growth.
func (a *addition) readLogs(ctx context.Context, db *database, g *growth) error {
	o := &a.Options
	var daily []dailyLog
	hasOthers := len(o.Sources) > 0
	if a.DailyLogs != "" {
		var err error
		if daily, err = a.chooseDailyLogs(ctx, g); err != nil {
			return fmt.Errorf("daily-logs: %w", err)
		}
		logs := listAdded(daily)
		if len(logs) == 0 && o.SQL != "" {
			o.Sources = nil // the query has no first source
		}
		o.Sources = append(logs, o.Sources...)
		db.joinedSources = len(logs)
	}
	db.hasLaterImpressions = a.DailyRequests != "" || a.Served != nil
	db.adding, db.timeFormat = true, cmp.Or(o.TimeFormat, a.options.FoundFormat)
	hasRows, err := a.readActions(ctx, db, g)
	if err != nil {
		if a.old.Growth == nil || a.old.Growth.Options == nil {
			err = fmt.Errorf("%w; the data set does not store the options of its import, so give them again", err)
		}
		return err
	}
	if err := a.checkDailyActions(ctx, db, g, daily, hasOthers); err != nil {
		return fmt.Errorf("daily-logs: %w", err)
	}
	if err := db.listNames(ctx, o, g, hasRows); err != nil {
		return err
	}
	if err := db.describeAlike(ctx, o, "user", "item", "type", "surface"); err != nil {
		return err
	}
	if !hasRows && o.Items == "" { // the texts would come from the sources
		o.ItemText, o.Interest = nil, ""
	}
	if err := db.loadItemFiles(ctx, o); err != nil {
		return err
	}
	listed, err := db.QueryTexts(ctx, a.listed)
	if err != nil {
		return err
	}
	g.pool.listed = make(map[string]bool, len(listed))
	for _, id := range listed {
		g.pool.listed[id] = true
	}
	ids := "SELECT id FROM items UNION " + a.listed
	day, err := db.readPool(ctx, a.old, "actions", ids)
	if err != nil {
		return err
	}
	if o.Vectors != "" {
		sample := fmt.Sprint("SELECT id FROM items SEMI JOIN vectors USING (id) WHERE settled ORDER BY md5(id) LIMIT ", comparedVectors)
		unusable, err := db.readOwnVectors(ctx, day, "("+ids+") EXCEPT (SELECT id FROM items WHERE settled) UNION ("+sample+")")
		if err := cmp.Or(err, unusable); err != nil {
			return err
		}
	}
	g.pool.addLog(day.toLog(a.old, nil, nil), o.Items != "")
	return nil
}

// readActions creates the table actions, which is empty after a day without actions.
func (a *addition) readActions(ctx context.Context, db *database, g *growth) (hasRows bool, err error) {
	if o := &a.Options; len(o.Sources) > 0 {
		err := db.readSources(ctx, o)
		if err == nil {
			if err := db.dropErased(ctx, g); err != nil {
				return false, err
			}
			return true, a.checkActions(ctx, db)
		}
		// An empty file says nothing about the other sources of a query.
		isEmpty := errors.Is(err, errNoRows) || errors.Is(err, errEmptyFile) && (o.SQL == "" || len(o.Sources) == max(1, db.joinedSources))
		if !isEmpty {
			return false, err
		}
		if len(db.skipped) > 0 {
			return false, fmt.Errorf("%w; left out: %s", err, db.describeSkipped())
		}
		db.decide(o, "rows", "0 read: the sources are empty, or no row satisfies the condition")
		if db.staged != "" {
			if err := db.Exec(ctx, "DROP "+db.staged+" IF EXISTS staged"); err != nil {
				return false, err
			}
		}
	}
	return false, db.Exec(ctx, "CREATE OR REPLACE TABLE actions(u VARCHAR, t BIGINT, i VARCHAR, a VARCHAR, s VARCHAR, d FLOAT)",
		"CREATE OR REPLACE TABLE visitors(u VARCHAR, n BIGINT)")
}

// checkActions checks that the table actions continues the old data set.
func (a *addition) checkActions(ctx context.Context, db *database) error {
	o, old := &a.Options, a.old
	a.options.FoundFormat = db.timeFormat
	if o.Action == "" && !slices.Contains(old.Types, onlyType) {
		return fmt.Errorf("action: the data set has the types %q: want a column with them in the new rows too", old.Types)
	}
	for _, c := range []struct {
		option   string
		had, has bool
	}{
		{"duration", old.Durations, o.Duration != ""}, {"surface", len(old.Surfaces) > 0, o.Surface != ""},
	} {
		if c.had && !c.has {
			return fmt.Errorf("%s: the data set has this column: want it in the new rows too", c.option)
		} else if c.has && !c.had {
			return fmt.Errorf("%s: the data set has no such column: want none, or a new import", c.option)
		}
	}
	db.decide(o, "rows", "%d read; left out: %s", db.read, db.describeSkipped())
	return a.compareTimes(ctx, db)
}

// longPause is a time without actions after which rows more likely have a wrong date.
const longPause = 30 * 24 * time.Hour

// compareTimes tells which rows do not follow the old data set. With KeepDays, a row far in the
// future would drop all others.
func (a *addition) compareTimes(ctx context.Context, db *database) error {
	var late, early, after, longest, afterLongest int64
	query := fmt.Sprintf(`SELECT count(*) FILTER (t <= %[1]d), count(*) FILTER (t < %[2]d),
		coalesce(min(t) FILTER (pause > %[3]d), 0), coalesce(max(pause), 0), coalesce(arg_max(t, (pause, t)), 0)
		FROM (SELECT t, t - greatest(lag(t, 1, %[1]d) OVER (ORDER BY t), %[1]d) AS pause FROM actions)`,
		a.old.LastMS, a.old.FirstMS, longPause.Milliseconds())
	if err := db.QueryRow(ctx, query, &late, &early, &after, &longest, &afterLongest); err != nil {
		return err
	}
	if late > 0 {
		db.decide(&a.Options, "earlier", "%d rows are not after the last action of the data set, %s, and %d of them are before its first one",
			late, formatTime(a.old.LastMS), early)
	}
	if after == 0 {
		if a.KeepDays > 0 && float64(longest) >= a.KeepDays*dayMS {
			db.decide(&a.Options, "pause", "no action in the %g days before the row of %s, so keep-days may drop all earlier ones: is this date right?",
				a.KeepDays, formatTime(afterLongest))
		}
		return nil
	}
	pause := fmt.Sprintf("no action in the %g days before the row of %s", longPause.Hours()/24, formatTime(after))
	if a.KeepDays > 0 && !a.AllowFuture {
		return fmt.Errorf("time: %s, from which keep-days would count: correct the date, or use the option allow-future", pause)
	}
	db.decide(&a.Options, "pause", "%s: is this date right?", pause)
	return nil
}
