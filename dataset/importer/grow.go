package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/importer/standin"
	"github.com/ringleader-dev/ringleader/internal/progress"
)

// growth writes a data set that has all of an older one, its late actions, and a further log. It
// needs no DuckDB.
type growth struct {
	old     *dataset.Dataset
	options stored // for the new data set
	pool    *pool  // the old catalogue, and all that comes to it
	space   *space // of the old data set
	say     func(what, format string, args ...any)

	name        string
	sources     []string
	cut         func(firstMS, lastMS int64) (int64, error)
	evalDays    float64 // 0: as before
	keepDays    float64 // 0: all
	findsStrays bool
	isTemporary bool // see dataset.Writer

	retire, restore []string       // ids of items; nil without a list
	erased          dataset.Erased // now and on earlier days
	listedErasures  int            // of erased, the new ones that the option erase-users names
	erasedActions   int64          // of the old data set, with its late ones
	droppedTags     []uint32       // see tagUser; of the erased users that the old data set has
	// time range of the old data set without the erased users
	keptFirstMS, keptLastMS int64

	// These records of the old data set are continued for the new one.
	imported  *dataset.Imported // nil: unknown
	restored  dataset.Restored
	logs      *addedLogs // nil: none
	shownLogs *addedLogs // of impressions; nil: none
	hashes    logHashes
	rows      *rowRecord    // nil: the new data set gets none
	served    *servedRecord // nil: none
	// servedCopies is nil unless this addition reads the served log.
	servedCopies *servedCopies

	lateActions int // at the beginning of the pool, which the old data set has

	meta           dataset.Meta    // of the new data set
	listing        dataset.Listing // of the new data set
	endMS          int64           // of the last action that is no stray
	keepMS         int64           // earlier actions are dropped
	added, dropped int64           // actions
}

// openGrowth reads the catalogue and the late actions of a data set.
func openGrowth(ctx context.Context, old *dataset.Dataset) (*growth, error) {
	m := old.Meta()
	g := &growth{old: old, name: m.Name, sources: m.Source, say: func(string, string, ...any) {}}
	items, err := old.Items(ctx)
	if err != nil {
		return nil, err
	}
	if g.options, err = readStored(&m); err != nil {
		return nil, err
	}
	if g.space, err = readSpace(ctx, old, items); err != nil {
		return nil, err
	}
	late, err := old.ReadLate(ctx)
	if err != nil {
		return nil, err
	}
	g.erased, err = old.ReadErased(ctx)
	if err != nil {
		return nil, err
	}
	g.restored = dataset.Restored{}
	err = errors.Join(old.ReadRecord(ctx, dataset.RestoredName, &g.restored), old.ReadRecord(ctx, dataset.LogsName, &g.logs))
	if err != nil {
		return nil, err
	}
	g.hashes = logHashes{Actions: map[string]string{}, Impressions: map[string]string{}}
	if err := errors.Join(old.ReadRecord(ctx, shownLogsName, &g.shownLogs), old.ReadRecord(ctx, dataset.HashesName, &g.hashes)); err != nil {
		return nil, err
	}
	if err := old.ReadRecord(ctx, dataset.ServedName, &g.served); err != nil {
		return nil, err
	}
	if imported := old.Imported(); imported != nil {
		g.imported = &dataset.Imported{EndMS: imported.EndMS, Used: slices.Clone(imported.Used)}
	}
	g.keptFirstMS = m.FirstMS
	g.keptLastMS = m.LastMS
	g.pool = newPool(items)
	g.pool.addLog(late, false)
	return g, nil
}

// WriteWhole writes a data set to an empty folder whose catalogue does not end at the cut of data:
// it also has the late items and their actions. The vectors of these items, and the popularity of
// candidates, know the actions up to cutMS, which is the cut of the new data set. It has no ranking
// requests.
func WriteWhole(ctx context.Context, data *dataset.Dataset, dir string, cutMS int64) (dataset.Meta, error) {
	g, err := openGrowth(ctx, data)
	if err != nil {
		return dataset.Meta{}, fmt.Errorf("add late items: %w", err)
	}
	g.isTemporary = true
	g.cut = func(firstMS, lastMS int64) (int64, error) { return max(firstMS, min(cutMS, lastMS)), nil }
	m, err := g.writeFolder(ctx, dir, func() []string { return data.Meta().Import })
	if err != nil {
		return m, fmt.Errorf("add late items: %w", err)
	}
	return m, nil
}

// EndsAtCut tells whether a data set is an import that WriteWhole would change.
func EndsAtCut(m *dataset.Meta) bool {
	return m.Origin == "" && m.Growth != nil && (m.Growth.LateActions > 0 || standin.Made(m) && m.CutMS < m.LastMS)
}

// writeFolder writes the new data set. lines returns its Meta.Import, when all else is known.
func (g *growth) writeFolder(ctx context.Context, dir string, lines func() []string) (dataset.Meta, error) {
	log, late, err := g.planMeta(ctx)
	if err != nil {
		return g.meta, err
	}
	vectors, open, err := g.space.extend(log.Items)
	if err != nil {
		return g.meta, err
	}
	w, err := dataset.NewWriter(dir, g.meta)
	if err != nil {
		return g.meta, err
	}
	w.IsTemporary = g.isTemporary
	w.Trust(len(log.Items))
	extension := standin.NewExtension(&g.meta, vectors, open)
	err = g.writeUsers(ctx, w, log.Users, extension)
	if err == nil {
		err = g.writeItems(ctx, w, dir, log.Items, extension)
	}
	if err == nil {
		err = errors.Join(w.Late(late), w.Listing(g.listing), w.Erased(g.erased), g.options.writeTo(w))
	}
	if err == nil {
		err = g.writeRecords(w)
	}
	if err == nil && g.rows != nil {
		err = g.rows.writeTo(ctx, w, dir)
	}
	if err == nil && g.servedCopies != nil {
		err = g.servedCopies.writeTo(w, dir, g.keepMS)
	}
	if err != nil {
		return g.meta, errors.Join(err, w.Abort())
	}
	w.SetImport(lines())
	return w.Close(ctx)
}

// writeRecords writes what the next addition and a server need beside the listing.
func (g *growth) writeRecords(w *dataset.Writer) error {
	return errors.Join(w.Record(dataset.ImportedName, g.imported), w.Record(dataset.RestoredName, g.restored), w.Record(dataset.ServedName, g.served),
		w.Record(dataset.LogsName, g.logs), w.Record(shownLogsName, g.shownLogs), w.Record(dataset.HashesName, g.hashes))
}

// planMeta decides on the catalogue, the vocabularies and the times of the new data set. It returns
// the actions that come to it, and those that stay late.
func (g *growth) planMeta(ctx context.Context) (log, late *dataset.Log, err error) {
	old := g.old.Meta()
	positive := slices.Concat(g.options.Positive, listPositive(&old))
	catalogue, outside := g.pool.split(old.Items, g.options.leastUsers(), positive)
	firstMS, lastMS := g.keptFirstMS, g.keptLastMS
	for _, a := range catalogue.actions {
		firstMS, lastMS = min(firstMS, a.timeMS), max(lastMS, a.timeMS)
	}
	if g.endMS = lastMS; g.findsStrays {
		if g.endMS, err = g.findTrafficEnd(ctx, catalogue.actions, lastMS); err != nil {
			return nil, nil, err
		}
	}
	if g.keepMS = firstMS; g.keepDays > 0 {
		g.keepMS = max(firstMS, g.endMS-int64(g.keepDays*dayMS)+1)
		outside.actions = slices.DeleteFunc(outside.actions, func(a action) bool { return a.timeMS < g.keepMS })
	}
	log = catalogue.toLog(&old, old.Types, old.Surfaces)
	if len(log.Types) > maxTypes || len(log.Surfaces) > maxSurfaces {
		return nil, nil, fmt.Errorf("%d action types and %d surfaces: want at most %d and %d",
			len(log.Types), len(log.Surfaces), maxTypes, maxSurfaces)
	}
	m := dataset.Meta{
		Name: g.name, Source: g.sources, Former: old.Former, Holdout: old.Holdout, EvalDays: cmp.Or(g.evalDays, old.EvalDays),
		Origin: cmp.Or(old.Origin, old.Digest), Fitted: cmp.Or(old.Fitted, old.Items), Space: g.space.fingerprint,
		Types: log.Types, Surfaces: log.Surfaces, Durations: old.Durations, Vectors: old.Vectors, VectorDim: old.VectorDim,
		Actions: old.Actions + int64(len(catalogue.actions)),
	}
	for _, t := range m.Types {
		m.Positive = append(m.Positive, slices.Contains(positive, t))
	}
	for _, p := range positive {
		if g.options.strict && !slices.Contains(m.Types, p) {
			return nil, nil, fmt.Errorf("positive %q: want one of the action types %q", p, m.Types)
		}
	}
	if m.CutMS, err = g.cut(g.keepMS, lastMS); err != nil {
		return nil, nil, err
	}
	g.meta = m
	g.planEntries(len(log.Items), lastMS)
	if err := g.planRetirements(catalogue); err != nil {
		return nil, nil, err
	}
	for i, t := range m.Types[len(old.Types):] {
		g.say("types", "%q is new; positive: %t, which the option positive decides", t, m.Positive[len(old.Types)+i])
	}
	if added := m.Surfaces[len(old.Surfaces):]; len(added) > 0 {
		g.say("surfaces", "new: %.500q", added)
	}
	if n := len(outside.actions); n > 0 {
		g.say("waiting", "%d actions are on items without positive actions of at least %d users", n, g.options.leastUsers())
	}
	return log, outside.toLog(&old, nil, nil), nil
}

func listPositive(m *dataset.Meta) (types []string) {
	for i, t := range m.Types {
		if m.Positive[i] {
			types = append(types, t)
		}
	}
	return types
}

// writeUsers merges the users of the old data set with those of the log.
func (g *growth) writeUsers(
	ctx context.Context, w *dataset.Writer, added []dataset.Sequence, extension *standin.Extension,
) error {
	m, users, read := &g.meta, 0, 0
	write := func(s dataset.Sequence, had int) error {
		g.added += int64(len(s.Item) - had)
		g.backdateEntries(&s)
		from := s.Past(g.keepMS)
		g.markUsed(s.Item[:from])
		if g.dropped += int64(from); from == len(s.Item) {
			return nil
		}
		if s = s.Slice(from, len(s.Item)); !m.HoldsOut(s.ID) {
			extension.Add(&s)
		}
		users++
		return w.User(s)
	}
	added = m.SortUsers(added)
	var rows []row
	old := g.old.Meta()
	weekMS := max(old.LastMS-7*dayMS+1, old.FirstMS)
	ofWeek := 0
	err := g.eachKeptUser(ctx, func(s dataset.Sequence) error {
		for ; len(added) > 0 && m.CompareUsers(added[0].ID, s.ID) < 0; added = added[1:] {
			if err := write(added[0], 0); err != nil {
				return err
			}
		}
		read++
		progress.Report(ctx, "merging: users", read, g.old.Users())
		had := len(s.Item)
		ofWeek += had - s.Past(weekMS)
		if len(added) > 0 && added[0].ID == s.ID {
			rows = appendRows(appendRows(rows[:0], &s), &added[0])
			s, added = sortRows(s.ID, rows, m), added[1:]
		}
		return write(s, had)
	})
	for ; err == nil && len(added) > 0; added = added[1:] {
		err = write(added[0], 0)
	}
	if err == nil {
		g.say("actions", "%d added, with those on items that were outside the catalogue; %d dropped by the option keep-days",
			g.added, g.dropped)
		if days := float64(old.LastMS-weekMS+1) / dayMS; g.added > 0 && days >= 1 {
			days = math.Ceil(days) // a log of office hours ends before its last day does
			g.say("traffic", "the %.0f days before these had %.0f actions a day", days, float64(ofWeek)/days)
		}
		g.say("users", "%d, before: %d", users, g.old.Users())
	}
	return err
}

// writeItems writes the catalogue, its vectors, and what the next growth needs to know about them.
func (g *growth) writeItems(ctx context.Context, w *dataset.Writer, dir string, items []dataset.Item, extension *standin.Extension) (err error) {
	old, given := g.old.Meta(), false
	for i, x := range items {
		if err := w.Item(x.ID, x.Text, x.Interest); err != nil {
			return err
		}
		given = given || x.Vector != nil && !g.space.isSettled(i)
	}
	var vectors dataset.Vectors
	// A log that brings nothing must change nothing, though more items are settled by now.
	if old.Origin != "" && g.added+g.dropped+g.erasedActions == 0 && len(items) == old.Items && g.meta.CutMS == old.CutMS &&
		!g.pool.changed && !given && slices.Equal(old.Positive, g.meta.Positive) {
		vectors = g.old.Vectors()
	} else {
		vectors = extension.Finish(items, g.space.words)
		if n := g.space.fitHalves(vectors, g.options.RoundVectors); n > 0 && g.space.vectors.Half != nil {
			g.say("precision", "%d new vectors need single precision, which doubles the size of all; the option round-vectors rounds those within the range of half precision", n)
		}
		g.space.unsettled = extension.Unsettled()
		var onDisk spool
		defer func() { err = errors.Join(err, onDisk.close()) }()
		if vectors, err = onDisk.copyRows(dir, vectors); err != nil {
			return err
		}
	}
	waiting := "have less than a day of actions, so that their vectors will change once more"
	if !standin.Made(&old) {
		waiting = "have no vector in the option vectors, and get the mean of the items that their users chose"
	}
	g.say("items", "%d, before: %d; %d %s", len(items), old.Items, len(g.space.unsettled), waiting)
	return errors.Join(w.Vectors(vectors, old.Vectors), g.space.writeTo(w), w.Inherit(ctx, g.old, vectors))
}
