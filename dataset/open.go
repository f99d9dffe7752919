package dataset

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/ringleader-dev/ringleader/internal/progress"
)

// Dataset is an open data set: the vectors of all items, and the users whose files were loaded.
// Several goroutines may call its methods. Returned slices are mapped memory: do not write to them,
// and do not use them after Close.
type Dataset struct {
	meta     Meta
	src      Source
	cacheDir string
	whole    *Dataset // see Whole; may be nil

	files    []File                      // of sequences
	first    []int                       // by file: index of the first user
	loading  sync.Mutex                  // held while files are loaded
	sequence []atomic.Pointer[sequences] // by file; nil before the file is loaded

	vectors    *mapping
	popularity *mapping
	recent     []float32 // see Vectors.Recent
	texts      *mapping  // of the items; nil before they are loaded

	listing      Listing
	retired      []int32   // the keys of listing.RetiredMS, ascending
	lacksEntries bool      // see LacksEntries
	imported     *Imported // nil: no such record
	hidden       Erased    // see Hide

	rankersOnce sync.Once
	rankers     *Dataset // see ForRanker; nil before its first call

	// Only the result of ForRanker has this.
	unitVectors *mapping // see RankerTables.UnitVectors; nil before they are loaded
}

// Open reads dataset.json and the vectors of the items. It keeps decoded files in cacheDir; the
// first process of a machine that needs a file fetches it, verifies its SHA-256 and decodes it.
// Load loads users, also from src, so the caller closes src after the data set. Errors name the
// file, the user and the value.
func Open(ctx context.Context, src Source, cacheDir string) (*Dataset, error) {
	meta, err := ReadMeta(ctx, src)
	if err != nil {
		return nil, fmt.Errorf("open data set %s: %w", src.URL(), err)
	}
	if err := makeCacheDir(cacheDir); err != nil {
		return nil, fmt.Errorf("open data set %s: %w: %w", src.URL(), ErrCache, err)
	}
	return openMeta(ctx, src, cacheDir, meta)
}

// openMeta opens the data set that meta describes, without users.
func openMeta(ctx context.Context, src Source, cacheDir string, meta Meta) (*Dataset, error) {
	d := &Dataset{meta: meta, src: src, cacheDir: cacheDir}
	d.setFiles(meta.sequenceFiles())
	if err := d.readListing(ctx); err != nil {
		return nil, fmt.Errorf("open data set %s: %w", src.URL(), err)
	}
	if err := d.openVectors(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("open data set %s: %w", src.URL(), err), d.Close())
	}
	return d, nil
}

// setFiles sets the files of sequences, before one is loaded.
func (d *Dataset) setFiles(files []File) {
	d.files, d.first, d.sequence = files, nil, make([]atomic.Pointer[sequences], len(files))
	users := 0
	for _, f := range files {
		d.first = append(d.first, users)
		users += f.Users
	}
}

// OpenAll is like Open, and loads everything.
func OpenAll(ctx context.Context, src Source, cacheDir string) (*Dataset, error) {
	d, err := Open(ctx, src, cacheDir)
	if err != nil {
		return nil, err
	}
	if err := d.LoadAll(ctx); err != nil {
		return nil, errors.Join(err, d.Close())
	}
	return d, nil
}

// LoadAll loads the texts of the items and all users.
func (d *Dataset) LoadAll(ctx context.Context) error {
	if err := d.LoadTexts(ctx); err != nil {
		return fmt.Errorf("load data set %s: %w", d.src.URL(), err)
	}
	if d.meta.isRankers {
		if err := d.loadRankerVectors(ctx); err != nil {
			return fmt.Errorf("load data set %s: %w", d.src.URL(), err)
		}
	}
	return d.Load(ctx, 0, d.meta.Users)
}

// Load loads the files that have the users from..to-1, if they are not loaded yet.
func (d *Dataset) Load(ctx context.Context, from, to int) error {
	if from >= to {
		return nil
	}
	d.loading.Lock()
	defer d.loading.Unlock()
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(runtime.GOMAXPROCS(0))
	for i := d.fileOf(from); i <= d.fileOf(to-1); i++ {
		if d.sequence[i].Load() != nil {
			continue
		}
		progress.Report(ctx, "loading: users", d.first[i]+d.files[i].Users, d.meta.Users)
		group.Go(func() error {
			s, err := openSequences(ctx, d.src, d.files[i], &d.meta, d.cacheDir, d.flatName(d.files[i]))
			if err == nil {
				d.sequence[i].Store(s)
			}
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return fmt.Errorf("load data set %s: %w", d.src.URL(), err)
	}
	return nil
}

// unloadFiles unmaps the files of sequences, except those for whose users first..end-1 keep is
// true. No other method may run at the same time.
func (d *Dataset) unloadFiles(keep func(first, end int) bool) (err error) {
	for i, f := range d.files {
		if s := d.sequence[i].Load(); s != nil && !keep(d.first[i], d.first[i]+f.Users) {
			d.sequence[i].Store(nil)
			err = errors.Join(err, s.mapping.close())
		}
	}
	return err
}

// fileOf returns the index of the file that has a user.
func (d *Dataset) fileOf(user int) int {
	i, found := slices.BinarySearch(d.first, user)
	if !found {
		i--
	}
	return i
}

// find returns the loaded file that has a user, and the user's index in it.
func (d *Dataset) find(user int) (*sequences, int) {
	if user >= d.meta.Users && d.HasRankerTables() { // a visitor, whose number came from a request
		return d.ForRanker().find(user)
	}
	i := d.fileOf(user)
	s := d.sequence[i].Load()
	if s == nil {
		panic(fmt.Sprintf("dataset: user %d is not loaded", user))
	}
	return s, user - d.first[i]
}

// Close unmaps the data set.
func (d *Dataset) Close() error {
	err := errors.Join(d.vectors.close(), d.unitVectors.close(), d.popularity.close(), d.texts.close())
	if d.rankers != nil {
		err = errors.Join(err, d.rankers.Close())
	}
	return errors.Join(err, d.unloadFiles(func(_, _ int) bool { return false }))
}

// Meta returns the content of dataset.json.
func (d *Dataset) Meta() Meta { return d.meta }

// Users returns the number of users, with those that are not loaded. The users 0 to
// Meta().HeldoutUsers-1 are held out from training.
func (d *Dataset) Users() int { return d.meta.Users }

// User returns all actions of user i, which must be loaded.
func (d *Dataset) User(i int) Sequence {
	f, u := d.find(i)
	return f.user(u)
}

// Actions is like User, but without the id, which costs an allocation.
func (d *Dataset) Actions(i int) Sequence {
	f, u := d.find(i)
	return f.actions(u)
}

// UserHash returns the Meta.HashUser of user i, which must be loaded.
func (d *Dataset) UserHash(i int) uint64 {
	f, u := d.find(i)
	return f.hash[u]
}

// Heldout tells whether user i is held out from training.
func (d *Dataset) Heldout(i int) bool {
	if t := d.meta.rankerTables(); t != nil {
		visitor := i - (d.ForRanker().meta.Users - t.Visitors)
		if visitor >= 0 {
			return visitor < t.HeldoutVisitors
		}
	}
	return i < d.meta.HeldoutUsers
}

// Item returns the row of item i in items.parquet, 0 <= i < Meta().Items. LoadAll must have loaded
// the texts.
func (d *Dataset) Item(i int) (id, text, interest string) {
	if i >= d.meta.Items { // its number came from a request
		d = d.ForRanker()
	}
	return d.itemTexts().item(i)
}

func (d *Dataset) itemTexts() *texts {
	return &texts{sectionAs[int64](d.texts, 0), d.texts.sections[1]}
}

// Vectors returns the items' content vectors.
func (d *Dataset) Vectors() Vectors {
	v := newVectors(d.meta.Items, d.meta.VectorDim, d.vectors.sections[0])
	v.Recent = d.recent
	return v
}

// Popularity returns, by item, the probability that a random one of the items of a random trainable
// user is this item. A user's items are those of the user's positives up to the cut, each once.
func (d *Dataset) Popularity() []float32 { return sectionAs[float32](d.popularity, 0) }
