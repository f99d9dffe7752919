package dataset

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/checkpoints/safetensors"
)

// RankerTables describes a ranker's own copy of the users and the items.
//
// PinnerFormer's tables have only the items that were chosen before the cut, and the users who
// acted on them. A ranker must also see the visitors who never act and the items that came later,
// or it learns that everybody clicks. Putting them into PinnerFormer's tables would change that
// model. So the ranker has tables of its own, in the same formats, and Dataset.ForRanker opens them
// as a data set:
//
//   - The data set's users come first, with the same numbers, and then the visitors. Each group
//     is in the order of CompareUsers, and begins with its held-out members. The sequences include
//     the late actions, and may be empty.
//   - The catalogue's items come first, with the same numbers, and then all others that were
//     shown or acted on. An item that came after the import's cut has only the part of its vector
//     that does not depend on actions, because those are the ranker's labels.
type RankerTables struct {
	Visitors        int   `json:"visitors"`
	HeldoutVisitors int   `json:"heldout_visitors"`
	Items           int   `json:"items"`
	Actions         int64 `json:"actions"`
	LastMS          int64 `json:"last_ms"` // time of the last action
	// UnitVectors says that the ranker scales each item vector to length 1.
	UnitVectors      bool   `json:"unit_vectors,omitzero"`
	HasUnchosenItems bool   `json:"has_unchosen_items,omitzero"` // see TablesSource
	Files            []File `json:"files"`                       // with names below tablesDir

	LastShownMS int64 `json:"last_shown_ms"` // time of the newest request, also of those in Outside
	// Outside has the requests before Ranking.StartMS and from Ranking.UntilMS on. They only feed
	// the counters.
	Outside OutsideRequests `json:"outside"`
}

// OutsideRequests counts the impressions outside a ranker's window. In version 4 it also lists
// their files, which have neither counters nor user vectors.
type OutsideRequests struct {
	Impressions int64         `json:"impressions"`
	Surfaces    []string      `json:"surfaces_vocabulary,omitempty"`
	Files       []RequestFile `json:"files,omitempty"`
}

// The versions of data sets with RankerTables, and of those that also have an Archive.
const (
	tablesVersion  = 4
	archiveVersion = 5
)

// Places of the ranker's files.
const (
	tablesDir   = RequestsDir + "/tables"
	visitorsDir = "visitors" // below tablesDir, with a SequencesDir of its own
)

// FormerItemFeaturesName is the file below the tables in which version 4 has the items' features.
const FormerItemFeaturesName = "item_features.parquet"

// FindFile returns the file of the tables that has a name, such as FormerItemFeaturesName.
func (t *RankerTables) FindFile(name string) StoredFile {
	f := (&Meta{Files: t.Files}).findFile(name)
	return StoredFile{Name: tablesDir + "/" + name, Size: f.Size, SHA256: f.SHA256}
}

// rankerTables returns nil if the data set has none.
func (m *Meta) rankerTables() *RankerTables {
	if m.Ranking == nil {
		return nil
	}
	return m.Ranking.Tables
}

// ForRanker describes Dataset.ForRanker.
func (m Meta) ForRanker() Meta {
	t := m.rankerTables()
	if t == nil || m.isRankers {
		return m
	}
	m.isRankers = true
	m.Fitted = cmp.Or(m.Fitted, m.Items)
	m.Users += t.Visitors
	m.Items = t.Items
	m.Actions = t.Actions
	m.LastMS = t.LastMS
	m.Files = t.Files
	return m
}

// HasRankerTables tells whether a ranker has its own users and items, which ForRanker returns.
func (d *Dataset) HasRankerTables() bool { return d.meta.rankerTables() != nil && !d.meta.isRankers }

// ForRanker returns the users and items that a ranker knows, see RankerTables. That is d itself if
// it has no such tables. The result reads nothing before LoadAll, Load or RankerVectors is called,
// and is closed together with d.
func (d *Dataset) ForRanker() *Dataset {
	if !d.HasRankerTables() {
		return d
	}
	d.rankersOnce.Do(func() { d.rankers = d.openRankerTables() })
	return d.rankers
}

func (d *Dataset) openRankerTables() *Dataset {
	r := &Dataset{meta: d.meta.ForRanker(), src: d.src, cacheDir: d.cacheDir, listing: d.listing, retired: d.retired}
	if !d.meta.isRankers {
		r.src = tablesSource{d.src}
	}
	r.setFiles(slices.DeleteFunc(slices.Clone(r.meta.Files), func(f File) bool { return f.Users == 0 }))
	return r
}

// tablesSource is the source of a data set, with the ranker's tables in place of PinnerFormer's.
type tablesSource struct{ Source }

// Open implements Source.
func (s tablesSource) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	if !strings.HasPrefix(name, RequestsDir+"/") && !strings.HasPrefix(name, GrowthDir+"/") {
		name = tablesDir + "/" + name
	}
	return s.Source.Open(ctx, name)
}

// UserRange is the users From..To-1, of whom those before Training are held out.
type UserRange struct{ From, Training, To int }

// ListUserRanges returns the users of the data set and, for a ranker, then the visitors.
func (m *Meta) ListUserRanges() []UserRange {
	if !m.isRankers {
		return []UserRange{{0, m.HeldoutUsers, m.Users}}
	}
	t := m.Ranking.Tables
	first := m.Users - t.Visitors
	return []UserRange{{0, m.HeldoutUsers, first}, {first, first + t.HeldoutVisitors, m.Users}}
}

// FindUser returns the number of the user with an id. All users must be loaded.
func (d *Dataset) FindUser(id string) (user int, found bool) {
	hash := d.meta.HashUser(id)
	for _, r := range d.meta.ListUserRanges() {
		low, high := r.From, r.To
		for low < high {
			user = (low + high) / 2
			file, u := d.find(user)
			switch order := cmp.Or(cmp.Compare(hash, file.hash[u]), strings.Compare(id, file.userID(u))); {
			case order == 0:
				return user, true
			case order < 0:
				high = user
			default:
				low = user + 1
			}
		}
	}
	return 0, false
}

// loadRankerVectors maps the item vectors of a ranker's tables, if they are not mapped yet.
func (d *Dataset) loadRankerVectors(ctx context.Context) (err error) {
	d.loading.Lock()
	defer d.loading.Unlock()
	if d.vectors == nil {
		d.vectors, err = d.openItemMatrix(ctx)
	}
	return err
}

// RankerVectors returns the item vectors as a ranker reads them.
func (d *Dataset) RankerVectors(ctx context.Context) (_ Vectors, err error) {
	d = d.ForRanker()
	if !d.meta.isRankers {
		return d.Vectors(), nil
	}
	if err := d.loadRankerVectors(ctx); err != nil {
		return Vectors{}, fmt.Errorf("load data set %s: %w", d.src.URL(), err)
	}
	if !d.meta.Ranking.Tables.UnitVectors {
		return d.Vectors(), nil
	}
	d.loading.Lock()
	defer d.loading.Unlock()
	if d.unitVectors == nil {
		name := "unit-" + itemsFlatName(d.meta.findFile(VectorsName).Content, d.meta.Items, d.meta.VectorDim)
		d.unitVectors, err = flatFile{d.cacheDir, name, 1, func(write func(...[]byte) error) error {
			return write(scaleRows(d.Vectors()).bytes())
		}}.open(ctx)
		if err != nil {
			return Vectors{}, err
		}
	}
	return newVectors(d.meta.Items, d.meta.VectorDim, d.unitVectors.sections[0]), nil
}

// scaleRows returns the vectors with length 1, in their precision. A row of zeros stays.
func scaleRows(v Vectors) Vectors {
	unit := Vectors{Rows: v.Rows, Cols: v.Cols}
	for i := range v.Rows {
		row := unitVector(v, i)
		if v.Half == nil {
			unit.Data = append(slices.Grow(unit.Data, (v.Rows-i)*v.Cols), row...)
			continue
		}
		unit.Half = slices.Grow(unit.Half, (v.Rows-i)*v.Cols)
		for _, x := range row {
			unit.Half = append(unit.Half, safetensors.ToHalf(x))
		}
	}
	return unit
}

// hasUsualLength tells whether a ranker can read a vector without scaling it.
func hasUsualLength(vector []float32) bool {
	squares := 0.0
	for _, x := range vector {
		squares += float64(float64(x) * float64(x))
	}
	length := math.Sqrt(squares)
	return length == 0 || length >= .5 && length <= 2
}

// validate checks the description alone. m describes the data set, not the ranker's tables.
func (t *RankerTables) validate(m *Meta) error {
	if t.HeldoutVisitors < 0 || t.HeldoutVisitors > t.Visitors || t.Visitors > maxCount-m.Users {
		return fmt.Errorf("visitors %d, heldout_visitors %d: want 0 to %d visitors, and the held-out ones among them",
			t.Visitors, t.HeldoutVisitors, maxCount-m.Users)
	}
	if t.Items < m.Items || t.Items > maxCount {
		return fmt.Errorf("items %d: want %d to %d", t.Items, m.Items, maxCount)
	}
	users := 0
	for _, f := range t.Files {
		isSequences := isSequenceFile(strings.TrimPrefix(f.Name, visitorsDir+"/"))
		if !isSequences && !slices.Contains([]string{ItemsName, VectorsName, FormerItemFeaturesName}, f.Name) {
			return fmt.Errorf("files: %q: want a file of sequences or of items", f.Name)
		}
		if err := f.validate(); err != nil {
			return fmt.Errorf("files: %w", err)
		}
		users += f.Users
	}
	if users != m.Users+t.Visitors {
		return fmt.Errorf("files: together %d users: want %d users and %d visitors", users, m.Users, t.Visitors)
	}
	for _, f := range t.Outside.Files {
		if !isHex(f.SHA256, sha256.Size) {
			return fmt.Errorf("outside: %s: sha256 %q: want 64 hex digits", f.Name, f.SHA256)
		}
	}
	return nil
}

// checkRankerTables reads the ranker's tables, and compares them with dataset.json. src and m
// belong to the view that Dataset.ForRanker returns.
func checkRankerTables(ctx context.Context, src Source, m *Meta) error {
	var problems []error
	for _, f := range m.Files {
		if f.Users == 0 {
			continue
		}
		s, found := readSequences(ctx, src, f, m)
		if len(found) > 0 {
			return found[0]
		}
		problems = append(problems, checkContent(f, s.describe(f)))
	}
	problems = append(problems, checkItems(ctx, src, m), m.withItemMatrix(ctx, src, VectorsName, m.VectorDim, "", func(Vectors) error { return nil }))
	return errors.Join(problems...)
}
