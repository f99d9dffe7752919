package dataset

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"slices"
	"sort"
	"strings"
)

// Ranking describes the ranking requests of a data set: the items that were shown to a user, and
// what the user did with them.
//
// A ranker trains on the requests from StartMS to before CutMS, and is judged on those from CutMS
// to before UntilMS. Without Tables, the window starts at Meta.CutMS.
type Ranking struct {
	Requests    int   `json:"requests"`
	Impressions int64 `json:"impressions"` // items of all requests
	// requests before CutMS of users that are not held out
	TrainRequests int   `json:"train_requests"`
	CutMS         int64 `json:"cut_ms"`
	UntilMS       int64 `json:"until_ms"`
	// label i is bit i of an impression's labels
	Labels    []string `json:"labels_vocabulary"`
	Surfaces  []string `json:"surfaces_vocabulary"` // places where an item was shown
	Interests int      `json:"interests"`           // different interests of the items
	Counters  []string `json:"counters"`            // names of an impression's numbers
	// LabelRates has the share of the training impressions with each label.
	LabelRates []float64    `json:"label_rates,omitempty"`
	Scales     []Scale      `json:"counter_scales,omitempty"` // by counter; before version 5
	Users      []UserVector `json:"user_vectors"`

	Files []RequestFile `json:"files"` // before version 5

	// Data sets have the next fields since version 4. The item vectors of their import were
	// computed from actions before StartMS. Features and Coverage describe the training
	// impressions.
	StartMS  int64            `json:"start_ms,omitzero"`
	Features *FeatureEncoding `json:"features,omitempty"`
	Coverage *Coverage        `json:"coverage,omitempty"` // nil if no request trains
	Tables   *RankerTables    `json:"tables,omitempty"`
	// FittedUntilMS is the ranking's cut in the data set of version 2 from which Scales come.
	FittedUntilMS int64 `json:"fitted_until_ms,omitzero"`

	// Data sets have the remaining fields since version 5.
	Positions *PositionEncoding `json:"positions,omitempty"` // of the training impressions
	Archive   *Archive          `json:"archive,omitempty"`

	// LabelCutsMS has for each label the time from which impressions do not train it. It is nil
	// unless the labels have windows and some impressions are evaluated. See ChooseLabelCuts.
	LabelCutsMS []int64 `json:"label_cuts_ms,omitempty"`
}

// WindowStartMS returns the time from which rankers train. The data set must have requests.
func (m *Meta) WindowStartMS() int64 {
	if m.Ranking.Tables == nil {
		return m.CutMS
	}
	return m.Ranking.StartMS
}

// RequestFile is one file of requests: those of the users from FirstUser to the one in front of the
// next file's FirstUser.
type RequestFile struct {
	Name      string `json:"name"`
	Size      int64  `json:"size"`
	SHA256    string `json:"sha256"`
	FirstUser int    `json:"first_user"`
	Requests  int    `json:"requests"`
}

// Stored returns what is needed to read the file.
func (f *RequestFile) Stored() StoredFile { return StoredFile{f.Name, f.Size, f.SHA256} }

// UserVector is a representation of users. A user has one vector of it for each day with a request,
// which was computed from the actions before that day.
type UserVector struct {
	Name string `json:"name"`
	Dim  int    `json:"dim"`
	// Items is the file with the item vectors of the same space; nil: item_vectors.safetensors
	Items *RequestFile `json:"items,omitempty"`

	// Data sets have the remaining fields since version 4. Model is a copy of the model that
	// computes the vectors. That model has trained on actions up to SeenUntilMS.
	Model       *RequestFile `json:"model,omitempty"`
	SeenUntilMS int64        `json:"seen_until_ms,omitzero"`
	// Absent says that the requests lack the vector, because days were added without its model. A
	// ranker that has trained on it can still be served. Items then has only the import's items.
	Absent bool `json:"absent,omitzero"`
}

// MaxLabels is the largest number of labels.
const MaxLabels = 16

// FindUser returns the representation with the given name. ok is false if the data set has no such
// vectors.
func (r *Ranking) FindUser(name string) (v UserVector, ok bool) {
	i := slices.IndexFunc(r.Users, func(v UserVector) bool { return v.Name == name })
	if i < 0 {
		return v, false
	}
	return r.Users[i], true
}

// CheckNewName refuses a name that a further representation of users cannot have. An absent one may
// be replaced.
func (r *Ranking) CheckNewName(name string) error {
	v, isTaken := r.FindUser(name)
	if isTaken && !v.Absent || name == "" || strings.Trim(name, "abcdefghijklmnopqrstuvwxyz0123456789-") != "" {
		return fmt.Errorf("name %q: want a new name of lower-case letters, digits and hyphens; the data set has %s",
			name, r.UserNames())
	}
	return nil
}

// UserNames returns the names of the representations, separated by commas.
func (r *Ranking) UserNames() string {
	var names []string
	for _, v := range r.Users {
		names = append(names, v.Name)
	}
	return listNames(names)
}

// validate checks the description alone.
func (r *Ranking) validate(m *Meta) error {
	if err := r.validateWindow(m); err != nil {
		return err
	}
	m = new(m.ForRanker())
	switch {
	case r.Impressions < int64(r.Requests):
		return fmt.Errorf("impressions %d: want at least one for each of the %d requests", r.Impressions, r.Requests)
	case len(r.Labels) < 1 || len(r.Labels) > MaxLabels:
		return fmt.Errorf("labels_vocabulary has %d labels: want 1 to %d", len(r.Labels), MaxLabels)
	case r.LabelCutsMS != nil && len(r.LabelCutsMS) != len(r.Labels):
		return fmt.Errorf("label_cuts_ms %d: want none, or a time for each label", r.LabelCutsMS)
	case r.Interests < 1 || r.Interests > m.Items:
		return fmt.Errorf("interests %d: want 1 to the number of items, %d", r.Interests, m.Items)
	case len(r.Surfaces) < 1:
		return fmt.Errorf("surfaces_vocabulary is empty: want at least one surface")
	case r.Archive == nil && r.Coverage != nil && len(r.Coverage.Counters) != len(r.Counters):
		return fmt.Errorf("coverage has %d counters: want %d", len(r.Coverage.Counters), len(r.Counters))
	}
	for _, v := range r.Users {
		if v.Name == "" || v.Dim < 1 || v.Dim > 1<<12 {
			return fmt.Errorf("user_vectors: %q of dimension %d: want a name and 1 to %d", v.Name, v.Dim, 1<<12)
		}
		for _, f := range []*RequestFile{v.Items, v.Model} {
			if f != nil && !isHex(f.SHA256, sha256.Size) {
				return fmt.Errorf("user_vectors: %s: sha256 %q: want 64 hex digits", v.Name, f.SHA256)
			}
		}
	}
	if err := r.Features.validate(); err != nil {
		return fmt.Errorf("features: %w", err)
	}
	if r.Archive != nil {
		return r.Archive.validate(r)
	}
	return r.validateFiles(m)
}

// validateWindow checks the times and the number of requests. With tables, either part of the
// window may be empty, because added days move it.
func (r *Ranking) validateWindow(m *Meta) error {
	if r.Tables == nil {
		if r.Requests < 1 || r.Requests > maxCount {
			return fmt.Errorf("requests %d: want 1 to %d", r.Requests, maxCount)
		}
		if r.CutMS <= m.CutMS || r.UntilMS <= r.CutMS || r.UntilMS > maxTime {
			return fmt.Errorf("cut_ms %d, until_ms %d: want them after the data set's cut_ms %d, in this order", r.CutMS, r.UntilMS, m.CutMS)
		}
		return nil
	}
	if r.StartMS < minTime || r.CutMS < r.StartMS || r.UntilMS < r.CutMS || r.UntilMS > maxTime {
		return fmt.Errorf("start_ms %d, cut_ms %d, until_ms %d: want times in this order", r.StartMS, r.CutMS, r.UntilMS)
	}
	if err := r.Tables.validate(m); err != nil {
		return fmt.Errorf("tables: %w", err)
	}
	return nil
}

func (r *Ranking) validateFiles(m *Meta) error {
	requests, last := 0, -1
	for _, f := range r.Files {
		if !isHex(f.SHA256, sha256.Size) || f.Size < 0 || f.Requests < 1 || f.FirstUser <= last || f.FirstUser >= m.Users {
			return fmt.Errorf("files: %s: sha256 %q, size %d, requests %d, first_user %d: want 64 hex digits, at least one request, and ascending users below %d",
				f.Name, f.SHA256, f.Size, f.Requests, f.FirstUser, m.Users)
		}
		requests, last = requests+f.Requests, f.FirstUser
	}
	if requests != r.Requests || r.TrainRequests < 0 || r.TrainRequests > requests {
		return fmt.Errorf("files: together %d requests: want requests %d, and train_requests %d among them", requests, r.Requests, r.TrainRequests)
	}
	return nil
}

// Past returns the index of the first action of a sequence that is not earlier than a time.
func (q *Sequence) Past(timeMS int64) int {
	return sort.Search(len(q.TimeMS), func(i int) bool { return q.TimeMS[i] >= timeMS })
}

// Interests numbers the items' interests in the order of their names. It returns the number of each
// item's interest, and the names. Items are numbered as in ForRanker.
func (d *Dataset) Interests(ctx context.Context) (of []int32, names []string, err error) {
	d = d.ForRanker()
	if err := d.LoadTexts(ctx); err != nil {
		return nil, nil, err
	}
	for i := range d.meta.Items {
		_, _, interest := d.Item(i)
		names = append(names, interest)
	}
	all := slices.Clone(names)
	slices.Sort(names)
	names = slices.Compact(names)
	for _, interest := range all {
		n, _ := slices.BinarySearch(names, interest)
		of = append(of, int32(n))
	}
	return of, names, nil
}

// listFiles returns the files of the ranking, apart from the tables.
func (r *Ranking) listFiles() (files []StoredFile) {
	listed := r.Files
	if r.Tables != nil {
		listed = slices.Concat(listed, r.Tables.Outside.Files)
	}
	for i := range listed {
		files = append(files, listed[i].Stored())
	}
	for _, v := range r.Users {
		for _, f := range []*RequestFile{v.Items, v.Model} {
			if f != nil {
				files = append(files, f.Stored())
			}
		}
	}
	if r.Archive != nil {
		files = append(files, r.Archive.ListFiles()...)
	}
	return files
}

// checkRanking checks the ranker's tables, and compares the ranking's other files with their
// checksums.
func checkRanking(ctx context.Context, src Source, m *Meta) error {
	if m.Ranking == nil {
		return nil
	}
	files := m.Ranking.listFiles()
	if t := m.Ranking.Tables; t != nil {
		if err := checkRankerTables(ctx, tablesSource{src}, new(m.ForRanker())); err != nil {
			return fmt.Errorf("%s: %w", tablesDir, err)
		}
		if f := t.FindFile(FormerItemFeaturesName); f.SHA256 != "" {
			files = append(files, f)
		}
	}
	for _, f := range files {
		if err := copyFile(ctx, io.Discard, src, f.file()); err != nil {
			return fmt.Errorf("fetch %s: %w", f.Name, err)
		}
	}
	return nil
}

// SpaceVectors returns the item vectors in the space of a representation of users.
func (d *Dataset) SpaceVectors(ctx context.Context, v UserVector) (Vectors, error) {
	if v.Items == nil {
		return d.RankerVectors(ctx)
	}
	d = d.ForRanker()
	rows := cmp.Or(d.meta.Fitted, d.meta.Items) // kept requests know only the import's items
	if d.meta.isRankers && !v.Absent {
		rows = d.meta.Items
	}
	var items Vectors
	err := withMatrix(ctx, d.src, v.Items.Stored().file(), d.cacheDir, func(m Vectors) error {
		if m.Rows != rows || m.Cols != v.Dim {
			return fmt.Errorf("%s has %d vectors of %d: want %d of %d", v.Items.Name, m.Rows, m.Cols, rows, v.Dim)
		}
		items = Vectors{Rows: m.Rows, Cols: m.Cols, Data: m.flatten()}
		return nil
	})
	return items, err
}

// HasImpressions tells whether the data set has ranking requests, or has kept those of its import.
func (m *Meta) HasImpressions() bool { return m.Ranking != nil || m.KeepsRequests() }

// KeepsRequests tells whether a release before 0.14 has added days to an import of version 2, and
// has kept its impressions below GrowthDir. They have neither counters nor user vectors, and only
// serve to count.
func (m *Meta) KeepsRequests() bool { return m.RecordKey(rankingName) != "" }

// UseKeptRequests gives a data set that KeepsRequests the Meta.Ranking of its import. It does
// nothing for other data sets. No other method may run at the same time.
func (d *Dataset) UseKeptRequests(ctx context.Context) error {
	if d.meta.Ranking != nil || !d.meta.KeepsRequests() {
		return nil
	}
	var r Ranking
	if err := d.ReadRecord(ctx, rankingName, &r); err != nil {
		return err
	}
	_, interests, err := d.Interests(ctx)
	if err != nil {
		return err
	}
	r.Interests = len(interests)
	d.meta.Ranking = &r
	return nil
}
