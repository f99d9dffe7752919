package importer

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/importer/standin"
	"github.com/ringleader-dev/ringleader/internal/progress"
)

// Import reads the sources and writes the folder of a data set. Readers see a complete data set or
// none, also after a crash or a power cut. Errors name the option, the value, and what is allowed.
func Import(ctx context.Context, o Options) (meta dataset.Meta, err error) {
	given := storedOf(&o)
	if o, err = o.withDefaults(); err == nil && len(o.Sources) == 0 {
		err = errors.New("sources: want at least one file")
	}
	if err == nil && o.Requests != "" {
		err = o.checkLabels()
	}
	if err != nil {
		return meta, fmt.Errorf("import: %w", err)
	}
	out, err := openOutput(o.Out, o.chooseModes())
	if err != nil {
		return meta, fmt.Errorf("import: %w", err)
	}
	defer func() { err = errors.Join(err, out.close(err == nil)) }()
	var copies fetched
	defer func() { err = copies.close(err) }()
	if err := copies.fetchInputs(ctx, &o); err != nil {
		return meta, fmt.Errorf("import: %w", err)
	}
	db, err := openDatabase(ctx, out.work.Path, &o)
	if err != nil {
		return meta, fmt.Errorf("import: %w", err)
	}
	db.options = given
	meta, err = db.importAll(ctx, &o, out)
	if err = errors.Join(err, db.close()); err != nil {
		if ctx.Err() != nil {
			err = ctx.Err()
		}
		return meta, fmt.Errorf("import: %w", err)
	}
	o.reportModes(out.modes)
	return meta, nil
}

// importAll makes all steps, from the sources to the finished folder.
func (db *database) importAll(ctx context.Context, o *Options, out *output) (dataset.Meta, error) {
	m := dataset.Meta{Name: o.Name, Holdout: o.Holdout, EvalDays: o.EvalDays, Source: listSources(o)}
	if err := db.readSources(ctx, o); err != nil {
		return m, err
	}
	m.Durations = o.Duration != "" // stageRows sets the option for a query
	db.options.FoundFormat = db.timeFormat
	if err := db.unifySpellings(ctx, o, o.Positive); err != nil {
		return m, err
	}
	if err := db.chooseCut(ctx, o, &m); err != nil {
		return m, err
	}
	positive, err := db.choosePositives(ctx, o)
	if err != nil {
		return m, err
	}
	if err := db.makeCatalogue(ctx, o, &m, positive); err != nil {
		return m, err
	}
	if err := db.readVocabularies(ctx, o, &m, positive); err != nil {
		return m, err
	}
	if o.Split == SplitLeaveOneOut {
		if err := db.planLeaveOneOut(ctx, o, &m); err != nil {
			return m, err
		}
	}
	items, err := db.readItems(ctx, o)
	if err != nil {
		return m, err
	}
	if db.ranking, err = db.planImport(ctx, o, &m); err != nil {
		return m, err
	}
	return db.writeFolder(ctx, o, m, items, out)
}

// listSources returns the names of the files that the options name.
func listSources(o *Options) (names []string) {
	for _, s := range slices.Concat(o.Sources, []string{o.Items, o.Vectors, o.Requests}) {
		if s != "" {
			names = append(names, filepath.Base(s))
		}
	}
	return names
}

// readSources reads the rows of the sources into the tables of convertRows.
func (db *database) readSources(ctx context.Context, o *Options) error {
	progress.Report(ctx, "reading the log", 0, 0)
	if err := db.loadSources(ctx, o); err != nil {
		return err
	}
	if db.adding && o.SQL == "" {
		if err := db.requireRows(ctx, o); err != nil {
			return err
		}
	}
	var kind string
	err := db.scanFiles(ctx, o, db.reads, func() (err error) {
		kind, err = db.stageRows(ctx, o, "src")
		return err
	})
	if err != nil {
		return err
	}
	if db.timeFormat, err = db.readTimes(ctx, o, kind, db.reads); err != nil {
		return err
	}
	hour := "ms // 3600000 % 24"
	if kind == "VARCHAR" && o.TimeFormat == "" {
		hour = writtenHourSQL("t")
	}
	if err := db.findHalfDays(ctx, "timed", hour); err != nil {
		return err
	}
	return db.convertRows(ctx, o, db.timeFormat, kind)
}

// requireRows returns errNoRows for sources that have only the names of their columns. Expressions
// would fail on these, because the types of columns come from their values.
func (db *database) requireRows(ctx context.Context, o *Options) error {
	var hasRows bool
	if err := db.QueryRow(ctx, "SELECT EXISTS (FROM src)", &hasRows); err != nil || hasRows {
		return nil // the next query reports a damaged file
	}
	if _, _, err := db.bindColumn(ctx, "user", o.User, "src"); err != nil {
		return err // the only line may be a row, and no line of names
	}
	return errNoRows
}

// writeFolder writes the files of the data set, and publishes them when they are complete.
func (db *database) writeFolder(ctx context.Context, o *Options, m dataset.Meta, items []item, out *output) (dataset.Meta, error) {
	w, err := dataset.NewWriter(out.dataDir(), m)
	if err != nil {
		return m, err
	}
	if err := errors.Join(db.writeData(ctx, o, w, &m, items), db.spool.close()); err != nil {
		return m, errors.Join(err, w.Abort())
	}
	if m, err = w.Close(ctx); err != nil {
		return m, err
	}
	if db.ranking != nil {
		if m, err = db.ranking.writeRanking(ctx, out.dataDir(), &m); err != nil {
			return m, err
		}
	}
	if err := out.publish(); err != nil {
		return m, fmt.Errorf("publish: %w", err)
	}
	return m, nil
}

func (db *database) writeData(ctx context.Context, o *Options, w *dataset.Writer, m *dataset.Meta, items []item) error {
	history := standin.NewHistory(len(items), m)
	actions, users, heldout, evaluable, texts := 0, 0, 0, 0, 0
	for _, x := range items {
		if err := w.Item(x.id, x.text, x.interest); err != nil {
			return err
		}
		history.Text = append(history.Text, x.text)
		if x.text != "" {
			texts++
		}
	}
	err := db.eachUser(ctx, m, func(s dataset.Sequence) (err error) {
		if o.Split == SplitLeaveOneOut {
			if s, err = removeTargets(w, m, s); err != nil {
				return err
			}
		}
		if o.Vectors == "" {
			history.Add(s)
		}
		users, actions = users+1, actions+len(s.Item)
		progress.Report(ctx, "writing: actions", actions, int(m.Actions))
		if dataset.HeldoutID(s.ID, m.Holdout) {
			heldout++
			if m.CanEvaluate(&s) {
				evaluable++
			}
		}
		return w.User(s)
	})
	if err != nil {
		return err
	}
	v, origin, err := db.makeVectors(ctx, o, history, items)
	if err != nil {
		return err
	}
	if o.Split == SplitLeaveOneOut { // it has no requests, and cannot grow
		db.decide(o, "items", "%d; with texts: %d; vectors of %d: %s", len(items), texts, v.Cols, origin)
		w.SetImport(db.decisions)
		return w.Vectors(v, origin)
	}
	db.decide(o, "items", "%d with %d or more users up to the cut; with texts: %d; vectors of %d: %s", len(items), o.MinItemUsers, texts, v.Cols, origin)
	db.decide(o, "evaluation", "%d of %d held-out users have %d actions up to the cut and a positive one in the %g days after it%s",
		evaluable, heldout, dataset.MinHistory, m.EvalDays, adviseEvaluation(evaluable))
	if db.ranking != nil {
		db.ranking.words = history.Words
	}
	if err := db.writeGrowth(ctx, o, w, m, &space{vectors: v, words: history.Words}); err != nil {
		return err
	}
	w.SetImport(db.decisions)
	return w.Vectors(v, origin)
}

func adviseEvaluation(users int) string {
	if users > 0 {
		return ""
	}
	return ": no model can be evaluated, except with the protocol last-item; the options cut, eval-days and holdout change this"
}

// makeVectors returns the user's vectors, or computes vectors from texts and co-occurrence.
func (db *database) makeVectors(ctx context.Context, o *Options, history *standin.History, items []item) (dataset.Vectors, string, error) {
	if o.Vectors != "" {
		return db.ownVectors(ctx, o, items)
	}
	progress.Report(ctx, "computing the vectors", 0, 0)
	v, origin, err := history.Vectors(ctx)
	if err != nil {
		return v, "", fmt.Errorf("compute stand-in vectors: %w", err)
	}
	return v, origin, nil
}
