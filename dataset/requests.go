package dataset

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"sort"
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
	// LabelRates has the share of the training impressions with each label, and Scales has an
	// element for each counter. Servers need them to compute counters.
	LabelRates []float64    `json:"label_rates,omitempty"`
	Scales     []Scale      `json:"counter_scales,omitempty"`
	Users      []UserVector `json:"user_vectors"`

	Files []RequestFile `json:"files"`

	// Only data sets of version 4 have the remaining fields. The item vectors of their import were
	// computed from actions before StartMS.
	StartMS  int64         `json:"start_ms,omitzero"`
	Features *Encoding     `json:"features,omitempty"`
	Coverage *Coverage     `json:"coverage,omitempty"` // nil if no request trains
	Tables   *RankerTables `json:"tables,omitempty"`
	// FittedUntilMS is the ranking's cut in the data set of version 2 from which Scales come.
	FittedUntilMS int64 `json:"fitted_until_ms,omitzero"`
}

// isBeforeCut tells whether a request is in the part of the window on which rankers train.
func (r *Ranking) isBeforeCut(timeMS int64) bool {
	return timeMS < r.CutMS && (r.Tables == nil || timeMS >= r.StartMS)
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

func (f *RequestFile) file() File {
	return File{Name: f.Name, Size: f.Size, SHA256: f.SHA256, Content: f.SHA256[:2*contentBytes]}
}

// UserVector is a representation of users. Each request has one vector of it, which was computed
// from the actions before the day of the request.
type UserVector struct {
	Name string `json:"name"`
	Dim  int    `json:"dim"`
	// Items is the file with the item vectors of the same space; nil: item_vectors.safetensors
	Items *RequestFile `json:"items,omitempty"`

	// Only data sets of version 4 have the remaining fields. Model is a copy of the model that
	// computes the vectors, see OpenEmbedder. That model has trained on actions up to SeenUntilMS.
	Model       *RequestFile `json:"model,omitempty"`
	SeenUntilMS int64        `json:"seen_until_ms,omitzero"`
	// Absent says that the requests lack the vector, because days were added without its model. A
	// ranker that has trained on it can still be served. Items then has only the import's items.
	Absent bool `json:"absent,omitzero"`
}

// storedDim returns how many numbers of the vector a request has.
func (v *UserVector) storedDim() int {
	if v.Absent {
		return 0
	}
	return v.Dim
}

// listFiles returns the files that belong to the representation.
func (v *UserVector) listFiles() (files []File) {
	for _, f := range []*RequestFile{v.Items, v.Model} {
		if f != nil {
			files = append(files, f.file())
		}
	}
	return files
}

// MaxLabels is the largest number of labels.
const MaxLabels = 16

// userDims returns the length of all user vectors of a request together.
func (r *Ranking) userDims() (n int) {
	for _, v := range r.Users {
		n += v.storedDim()
	}
	return n
}

// FindUser returns the representation with the given name, and where its vector begins in
// Request.UserVectors. ok is false if the data set has no such vectors.
func (r *Ranking) FindUser(name string) (v UserVector, at int, ok bool) {
	for _, v := range r.Users {
		if v.Name == name {
			return v, at, true
		}
		at += v.storedDim()
	}
	return UserVector{}, 0, false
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
	case r.Impressions < int64(r.Requests) || r.Impressions > maxCount:
		return fmt.Errorf("impressions %d: want at least one for each of the %d requests, at most %d", r.Impressions, r.Requests, maxCount)
	case len(r.Labels) < 1 || len(r.Labels) > MaxLabels:
		return fmt.Errorf("labels_vocabulary has %d labels: want 1 to %d", len(r.Labels), MaxLabels)
	case r.Interests < 1 || r.Interests > m.Items:
		return fmt.Errorf("interests %d: want 1 to the number of items, %d", r.Interests, m.Items)
	case len(r.Surfaces) < 1:
		return fmt.Errorf("surfaces_vocabulary is empty: want at least one surface")
	case r.Coverage != nil && len(r.Coverage.Counters) != len(r.Counters):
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

// Request is one ranking request. Item, Surface and Labels have an element for each impression, and
// Counters has one for each impression and counter.
type Request struct {
	User   int   // index in the data set
	TimeMS int64 // of the ranking: the ranker sees only earlier actions
	// Chunk numbers the impressions that the evaluation sorts together: those of a request or, in a
	// log that shows one item at a time, of several requests of the user.
	Chunk       int64
	Item        []int32
	Surface     []int32
	Labels      []int32
	Counters    []float32
	UserVectors []float32 // the vectors of all Ranking.Users, one behind the other

	// Only data sets of version 4 have the remaining fields. Key is a hash of the request's id in
	// the log, by which a day that is added twice is recognized.
	Key        int64
	Numbers    []float32 // impressions x Encoding.Numbers
	Categories []int32   // impressions x Encoding.Categories: the row of each
}

// Past returns the index of the first action of a sequence that is not earlier than a time.
func (q *Sequence) Past(timeMS int64) int {
	return sort.Search(len(q.TimeMS), func(i int) bool { return q.TimeMS[i] >= timeMS })
}

// Interests numbers the items' interests in the order of their names. It returns the number of each
// item's interest, and the names. Items are numbered as in ForRanker.
func (d *Dataset) Interests(ctx context.Context) (of []int32, names []string, err error) {
	d = d.ForRanker()
	if err := d.loadTexts(ctx); err != nil {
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
