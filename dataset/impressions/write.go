package impressions

import (
	"context"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/counter"
	"github.com/ringleader-dev/ringleader/internal/progress"
	"github.com/ringleader-dev/ringleader/internal/spelling"
)

// Impression is an item that was shown to a user. The impressions of a user with the same time and
// key form a request.
type Impression struct {
	TimeMS int64 // of its request
	// Key is a hash of the request's id in the log, by which a day that is added twice is
	// recognized. It is 0 in a request of version 2.
	Key     int64
	Chunk   int64 // see Request.Chunk
	Item    int32 // an index of Source.Items
	Surface int32 // a number of Source.Names
	Labels  int32 // bit l is label l; see also UnknownBit

	Numbers    []float32 // with a value for every column; dataset.MissingNumber for none
	Categories []int32   // the same, as numbers of Source.Names
}

// HashName returns a number for the id of a request or a chunk, which is never 0. A request without
// an id has that of the empty text.
func HashName(name string) int64 { return int64(xxhash.Sum64String(spelling.Canonical(name)) | 1) }

// OwnChunk returns the chunk of a request that is sorted by itself.
func (x *Impression) OwnChunk() int64 { return int64(counter.At(uint64(x.Key), uint64(x.TimeMS))) }

// UnsentCategory stands for the value of the catalogue, see Source.OrFromCatalogue.
const UnsentCategory int32 = -1

// Window has the times that divide the impressions. A ranker trains from StartMS to before CutMS,
// and is evaluated from there to before UntilMS. All other impressions only feed the counters.
type Window struct{ StartMS, CutMS, UntilMS int64 }

// Source has what Write needs beside the data set. An import and every later day pass through it,
// so that the result depends on the impressions, and not on the days on which they were added.
type Source struct {
	Window
	Labels []string
	// WindowsMS is as in dataset.Archive.
	WindowsMS []int64
	// ReplacesLabels gives an impression that comes again its new labels, instead of adding them.
	ReplacesLabels bool
	// The columns begin with those of Old. Position is as in dataset.Archive.
	Numbers, Categories []dataset.ArchiveColumn
	Position            string

	// Old is the data set with impressions from which the new one grows, after UseKeptRequests, or
	// nil. Write takes over all its impressions.
	Old *dataset.Dataset
	// Requests are dropped if they are before KeepMS, or if IsErased is true for their user. The
	// zero values drop none.
	KeepMS   int64
	IsErased func(user string) bool
	// LeavesShared says that the caller copies the unchanged files of Old's days itself. The folder
	// then lacks them.
	LeavesShared bool

	Items []string // ids of the items of the new impressions
	Names Names    // of their surfaces and categories
	// EachUser calls use for the users with new impressions, in the order of dataset.CompareUsers.
	// use may change the impressions. It is nil if there are none.
	EachUser func(use func(id string, shown []Impression) error) error
	// EachItemFeatures calls use for the rows of the table of items, with a value for every column.
	// It is nil without such a table.
	EachItemFeatures func(use func(id string, numbers []float32, categories []int32) error) error
	// FromCatalogue lists the columns that the new impressions take from their items. The numbers
	// come first.
	FromCatalogue []int
	// OrFromCatalogue lists further columns, for the impressions in which their value is an
	// infinite number or UnsentCategory.
	OrFromCatalogue []int
	// New impressions before this time may be twins of old ones, see adoptTwins.
	TwinsBeforeMS int64
	// SkippedDays are dates of the old data set whose impressions are dropped.
	SkippedDays []string

	// Tables describes the items. Write sets its other fields.
	Tables dataset.TablesSource
	// OpenEmbedder may be nil. The requests then lose the user vectors that need a model.
	OpenEmbedder OpenEmbedder
	Added        *Representation // a further one; may be nil

	// Report is called when all requests are written, and may set Meta.Import and Meta.Leaks.
	// After its error, the folder is no complete data set with impressions. It may be nil.
	Report func(*Outcome, *dataset.Meta) error
}

// Continue returns a source that changes nothing of a data set with impressions.
func Continue(old *dataset.Dataset) *Source {
	m := old.Meta()
	r := m.Ranking
	s := &Source{Old: old, Window: Window{m.WindowStartMS(), r.CutMS, r.UntilMS}, Labels: r.Labels, Position: r.NamePosition()}
	s.WindowsMS = r.ListWindows()
	numbers, categories := r.ListColumns()
	s.Numbers, s.Categories = slices.Clone(numbers), slices.Clone(categories)
	return s
}

// Outcome says what has become of the impressions.
type Outcome struct {
	Ranking *dataset.Ranking
	// New impressions come from EachUser. Some of them are in their request already: Relabelled
	// ones have added a label to it, and Repeated ones have not. Expired ones are before KeepMS.
	New, Relabelled, Repeated, NewExpired int64
	Expired, Erased, Skipped              int64 // impressions of the old data set
	// These add up to all impressions of the new data set.
	Earlier, Training, Heldout, Evaluated, Later int64
	// LongRequests counts the requests of the written days that have more than MaxItems items.
	LongRequests, LongestRequest int

	Positives []int64 // by label: training impressions with it
	Known     []int64 // by label: those for which it is known
	// Unknown counts the new impressions whose user, and whose item, occurs in no action.
	UnknownUsers, UnknownItems Strangers
	// UnknownClickers counts those with a label whose user occurs in no action.
	UnknownClickers Strangers
	Leak            LabelLeak
	Giveaways       []Giveaway // among the users with new impressions
	UnreadActions   int64      // see dataset.TablesWriter
}

// Write adds impressions and a ranker's tables to the complete data set in a folder. It uses work
// for temporary files. Its memory grows with the items, the users and the different values of
// categories, but not with the impressions.
//
// It first merges the users, which divides the new impressions by day. It then writes the days
// that have changed, and shares the others with the old data set. Last, it fits the encoding from
// the summaries of the days.
func Write(ctx context.Context, dir, work string, s *Source) (_ dataset.Meta, err error) {
	w := &writer{Source: s, dir: dir, columns: columns{len(s.Labels), len(s.Numbers), len(s.Categories)}}
	defer func() { err = errors.Join(err, w.close()) }()
	if err := w.open(ctx, work); err != nil {
		return dataset.Meta{}, err
	}
	for _, step := range []func(context.Context) error{
		w.collectItemFeatures, w.mergeUsers, w.finishTables, w.openRepresentations, w.writeDays, w.surveyDays,
	} {
		if err := step(ctx); err != nil {
			return dataset.Meta{}, err
		}
	}
	w.outcome.Ranking, w.outcome.UnreadActions = w.ranking, w.tables.UnreadActions
	if s.Old != nil {
		w.tables.Meta().Leaks = new(s.Old.Meta()).ListLeaks()
	}
	if s.Report != nil {
		w.outcome.Giveaways = w.sample.findGiveaways(s)
		if err := s.Report(&w.outcome, w.tables.Meta()); err != nil {
			return dataset.Meta{}, err
		}
	}
	return w.tables.Seal()
}

// Rewrite writes a copy of s.Old to an empty folder, with the changes that s asks for.
func Rewrite(ctx context.Context, dir, work string, s *Source) (dataset.Meta, error) {
	if err := s.Old.CopyWithoutRanking(ctx, dir); err != nil {
		return dataset.Meta{}, err
	}
	return Write(ctx, dir, work, s)
}

// writer is one call of Write.
type writer struct {
	*Source
	dir     string
	columns columns
	outcome Outcome
	ranking *dataset.Ranking // of the result

	tables    *dataset.TablesWriter
	rankers   *dataset.Dataset // the tables, once they are written
	itemIDs   []string
	items     itemNumbers
	itemRanks []int32 // see rankItems
	features  *ItemFeatures

	old     *Log // nil without Old
	spool   *spool
	merged  mergedUsers
	sample  featureSample
	changed []changedUser // in the order of their hashes
	// representations has an element for each of Ranking.Users.
	representations []representation
	// isShared has the dates of the days whose impressions are the files of the old data set.
	isShared map[string]bool
}

func (w *writer) open(ctx context.Context, work string) (err error) {
	tables := w.Tables
	tables.Old, tables.Shown, tables.StartMS = w.Old, w.Items, w.StartMS
	if w.tables, err = dataset.NewTablesWriter(ctx, w.dir, work, tables); err != nil {
		return err
	}
	w.itemIDs = w.tables.ListItems()
	w.items = newItemNumbers(w.itemIDs)
	r := w.tables.Meta().Ranking
	r.StartMS, r.CutMS, r.UntilMS = w.StartMS, w.CutMS, w.UntilMS
	r.LabelCutsMS = r.ChooseLabelCuts(w.WindowsMS)
	r.Labels, r.Counters = w.Labels, NameCounters(w.Labels)
	r.Archive = &dataset.Archive{Numbers: w.Numbers, Categories: w.Categories, Position: w.Position, WindowsMS: w.WindowsMS, Days: []dataset.Day{}}
	w.ranking = r
	if w.Old != nil {
		if w.old, err = Open(ctx, w.Old); err != nil {
			return err
		}
		r.Archive.Former = w.old.ranking.FormerEncoding()
	}
	w.spool, err = newSpool(work, w.columns)
	return err
}

func (w *writer) close() (err error) {
	for _, r := range w.representations {
		if r.embedder != nil {
			err = errors.Join(err, r.embedder.Close())
		}
	}
	if w.old != nil {
		err = errors.Join(err, w.old.Close())
	}
	if w.tables != nil {
		err = errors.Join(err, w.tables.Close())
	}
	return errors.Join(err, w.spool.close())
}

// oldArchive returns an empty archive unless the old data set has one.
func (w *writer) oldArchive() *dataset.Archive {
	if w.old == nil || w.old.ranking.Archive == nil {
		return &dataset.Archive{}
	}
	return w.old.ranking.Archive
}

func (w *writer) isExpired(timeMS int64) bool { return w.KeepMS != 0 && timeMS < w.KeepMS }

// writeFile calls write with the path of a new file, and describes the result.
func (w *writer) writeFile(name string, write func(path string) error) (dataset.StoredFile, error) {
	path := filepath.Join(w.dir, filepath.FromSlash(name))
	if err := os.MkdirAll(filepath.Dir(path), 0o777); err != nil {
		return dataset.StoredFile{}, err
	}
	if err := write(path); err != nil {
		return dataset.StoredFile{}, err
	}
	return dataset.DescribeFile(w.dir, name)
}

// shareFiles takes over files of the old data set's days.
func (w *writer) shareFiles(ctx context.Context, files ...dataset.StoredFile) error {
	for i := 0; i < len(files) && !w.LeavesShared; i++ {
		if err := dataset.ShareFile(ctx, w.Old.Source(), w.dir, files[i]); err != nil {
			return err
		}
	}
	return nil
}

// sourceOf returns where the impressions of a finished day can be read.
func (w *writer) sourceOf(day *dataset.Day) dataset.Source {
	if w.isShared[day.Date] {
		return w.Old.Source()
	}
	return dataset.Dir(w.dir)
}

// collectItemFeatures reads the features that the catalogue supplies. An item that the table of
// items does not list keeps its features from the old data set.
func (w *writer) collectItemFeatures(ctx context.Context) error {
	w.features = newItemFeatures(listCatalogueColumns(w.Numbers), listCatalogueColumns(w.Categories), len(w.itemIDs))
	if !w.features.hasColumns() {
		return nil
	}
	if w.old != nil {
		raw, err := w.old.form.readItemFeatures(ctx)
		if err != nil {
			return err
		}
		rows := w.newRowReader(&raw, w.old.columns)
		for old := 0; old < w.old.meta.Items && len(raw.numbers)+len(raw.categories) > 0; old++ {
			var x Impression
			rows.readFeatures(&x, old)
			w.features.setItem(w.tables.OldItems()[old], x.Numbers, x.Categories)
		}
	}
	if w.EachItemFeatures == nil {
		return nil
	}
	return w.EachItemFeatures(func(id string, numbers []float32, categories []int32) error {
		if item, found := w.tables.FindItem(id); found {
			w.features.setItem(item, numbers, categories)
		}
		return nil
	})
}

// finishTables writes the items, and the files that number them as the tables do.
func (w *writer) finishTables(ctx context.Context) (err error) {
	if w.rankers, err = w.tables.Finish(ctx); err != nil {
		return err
	}
	_, interests, err := w.rankers.Interests(ctx)
	if err != nil {
		return err
	}
	w.ranking.Interests = len(interests)
	if w.features.hasColumns() {
		f, err := w.writeFile(dataset.RequestsDir+"/item_features.parquet", func(path string) error {
			return w.features.writeFile(path, len(w.itemIDs), &w.Names)
		})
		if err != nil {
			return err
		}
		w.ranking.Archive.ItemFeatures = &f
	}
	return w.writeMergedUsers()
}

// writeDays gives the archive all days, in order.
func (w *writer) writeDays(ctx context.Context) error {
	oldDays := map[int64]*dataset.Day{}
	for i := range w.oldArchive().Days {
		day := &w.oldArchive().Days[i]
		oldDays[startOfDay(day.FirstMS)] = day
	}
	starts := slices.AppendSeq(slices.Collect(maps.Keys(oldDays)), maps.Keys(w.spool.days))
	slices.Sort(starts)
	starts = slices.Compact(starts)
	w.isShared = map[string]bool{}
	for i, start := range starts {
		progress.Report(ctx, "writing the impressions: days", i, len(starts))
		day, err := w.makeDay(ctx, start, &oldDay{Day: oldDays[start], w: w})
		if err != nil {
			return err
		}
		if day != nil {
			w.ranking.Archive.Days = append(w.ranking.Archive.Days, *day)
		}
	}
	return nil
}

// makeDay returns nil if a day has no impression left.
func (w *writer) makeDay(ctx context.Context, startMS int64, old *oldDay) (*dataset.Day, error) {
	if old.Day != nil && slices.Contains(w.SkippedDays, old.Date) {
		w.outcome.Skipped += old.Impressions
		return nil, nil
	}
	if old.Day == nil {
		return w.writeDay(ctx, startMS, old)
	}
	if w.isExpired(old.LastMS) {
		w.outcome.Expired += old.Impressions
		return nil, nil
	}
	// A summary has the positions of the column that was named when it was written.
	hasOtherPosition := w.Position != w.oldArchive().Position && findPosition(w.oldArchive().Numbers, w.oldArchive().Categories, w.Position) != noPosition
	hasErased, err := old.hasErasedUser(ctx)
	if err != nil {
		return nil, err
	}
	if w.spool.days[startMS] != nil || w.isExpired(old.FirstMS) || hasErased || hasOtherPosition {
		return w.writeDay(ctx, startMS, old)
	}
	day := *old.Day
	day.Parts = slices.Clone(day.Parts)
	w.isShared[day.Date] = true
	files := []dataset.StoredFile{day.Summary, day.ItemCounts}
	for i := range day.Parts {
		p := &day.Parts[i]
		files = append(files, p.Impressions, p.UserCounts)
		if p.Vectors, err = w.refreshVectors(ctx, startMS, old, i); err != nil {
			return nil, err
		}
	}
	return &day, w.shareFiles(ctx, files...)
}
