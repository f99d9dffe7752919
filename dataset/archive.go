package dataset

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
)

// DaysDir has a folder for each day with impressions, whose name is the date in UTC.
const DaysDir = RequestsDir + "/days"

// Archive lists the files of all impressions, inside and outside the ranker's window. A day's files
// name users and items by their ids, and have the features as they were logged. So they stay valid
// while the data set grows, and data sets share them. docs/reference/impressions.md describes their
// columns.
type Archive struct {
	// These are the columns of features. Later days may append further ones.
	Numbers    []ArchiveColumn `json:"numbers,omitempty"`
	Categories []ArchiveColumn `json:"categories,omitempty"`
	// Position names the one among them that has the place on the page. Empty: none.
	Position string `json:"position,omitempty"`
	// WindowsMS has for each label the time after an impression in which an action gives it that
	// label. It is nil unless the data set has pages of a served log.
	WindowsMS []int64 `json:"windows_ms,omitempty"`
	// CountedUntilMS is the full hour up to which the counts are complete.
	CountedUntilMS int64 `json:"counted_until_ms"`
	Days           []Day `json:"days"`

	// The next files number users and items as the RankerTables do.
	Actions      StoredFile  `json:"actions"`                 // counts by item and hour
	LastShown    StoredFile  `json:"last_shown"`              // time of each user's last request
	ItemFeatures *StoredFile `json:"item_features,omitempty"` // nil if the catalogue supplies none

	// Former is how the rankers of a release before 0.14 read the data set from which this one has
	// grown, or nil. Their checkpoints lack it.
	Former *Encoding `json:"former_encoding,omitempty"`
}

// ArchiveColumn is a column of features.
type ArchiveColumn struct {
	Feature
	// AfterMS is set for a column that was added later. It is the time of the last impression that
	// the data set had by then.
	AfterMS int64 `json:"after_ms,omitzero"`
}

// Day describes the impressions of one day.
type Day struct {
	Date        string     `json:"date"`
	FirstMS     int64      `json:"first_ms"` // times of the first and the last request
	LastMS      int64      `json:"last_ms"`
	Requests    int        `json:"requests"`
	Impressions int64      `json:"impressions"`
	Surfaces    []string   `json:"surfaces"`
	Summary     StoredFile `json:"summary"` // of the users who are not held out
	ItemCounts  StoredFile `json:"item_counts"`
	Parts       []DayPart  `json:"parts"`
}

// DayPart has the files of some users of a day. The parts are in the order of the users.
type DayPart struct {
	FirstHash   uint64     `json:"first_hash,string"` // HashID of the first and the last user
	LastHash    uint64     `json:"last_hash,string"`
	Impressions StoredFile `json:"impressions"`
	UserCounts  StoredFile `json:"user_counts"`
	// PieceItems is the number of items in each piece of a request that is too long to be read as
	// one. It is 0 if the part has no such request, and before 0.15, whose pieces have 1,000.
	PieceItems int `json:"piece_items,omitzero"`
	// Vectors has a matrix for each name of Ranking.Users, with a row for each user. The days
	// before the ranker's window have none.
	Vectors map[string]StoredFile `json:"user_vectors,omitempty"`
}

// ListFiles returns the files of the day.
func (d *Day) ListFiles() []StoredFile {
	files := []StoredFile{d.Summary, d.ItemCounts}
	for _, p := range d.Parts {
		files = append(files, p.Impressions, p.UserCounts)
		for _, name := range slices.Sorted(maps.Keys(p.Vectors)) {
			files = append(files, p.Vectors[name])
		}
	}
	return files
}

// ListFiles returns all files.
func (a *Archive) ListFiles() []StoredFile {
	files := []StoredFile{a.Actions, a.LastShown}
	if a.ItemFeatures != nil {
		files = append(files, *a.ItemFeatures)
	}
	for i := range a.Days {
		files = append(files, a.Days[i].ListFiles()...)
	}
	return files
}

func (a *Archive) validate(r *Ranking) error {
	if r.Tables == nil || len(r.LabelRates) != len(r.Labels) {
		return errors.New("archive: want tables with it, and a rate for each label")
	}
	if a.WindowsMS != nil && (len(a.WindowsMS) != len(r.Labels) || slices.Min(a.WindowsMS) < 0 || slices.Max(a.WindowsMS) > maxTime) {
		return fmt.Errorf("archive: windows_ms %d: want none, or a time for each label", a.WindowsMS)
	}
	if len(a.Numbers) > MaxFeatures || len(a.Categories) > MaxFeatures {
		return fmt.Errorf("archive: %d numbers and %d categories: want at most %d of each", len(a.Numbers), len(a.Categories), MaxFeatures)
	}
	for _, f := range a.ListFiles() {
		if !strings.HasPrefix(f.Name, RequestsDir+"/") || path.Clean(f.Name) != f.Name || f.Size < 0 || !isHex(f.SHA256, sha256.Size) {
			return fmt.Errorf("archive: file %q of size %d, sha256 %q: want a file below %s, and 64 hex digits", f.Name, f.Size, f.SHA256, RequestsDir)
		}
	}
	for i, d := range a.Days {
		if slices.ContainsFunc(d.Parts, func(p DayPart) bool { return p.PieceItems < 0 }) {
			return fmt.Errorf("archive: day %q has negative piece_items: want none, or a number of items", d.Date)
		}
		if d.FirstMS < minTime || d.LastMS < d.FirstMS || d.LastMS > maxTime || i > 0 && d.FirstMS <= a.Days[i-1].LastMS {
			return fmt.Errorf("archive: day %q from %d to %d: want days in ascending order", d.Date, d.FirstMS, d.LastMS)
		}
	}
	return r.Positions.validate(len(r.Labels))
}

// ListColumns returns the columns of features that the impressions have.
func (r *Ranking) ListColumns() (numbers, categories []ArchiveColumn) {
	if r.Archive != nil {
		return r.Archive.Numbers, r.Archive.Categories
	}
	var all []ArchiveColumn
	for _, f := range r.Features.ListFeatures() {
		all = append(all, ArchiveColumn{Feature: f})
	}
	count, _ := r.Features.CountFeatures()
	return all[:count:count], all[count:]
}

// ListWindows returns Archive.WindowsMS, or nil.
func (r *Ranking) ListWindows() []int64 {
	if r.Archive == nil {
		return nil
	}
	return r.Archive.WindowsMS
}

// FindColumn returns the index of the column with a name, in any letters, or -1.
func FindColumn(columns []ArchiveColumn, name string) int {
	return slices.IndexFunc(columns, func(c ArchiveColumn) bool { return strings.EqualFold(c.Name, name) })
}

// PositionName is the name of a column that has the place on the page without any option.
const PositionName = "position"

// NamePosition returns the column with the place on the page, or "". Before version 5, it is a
// feature of the impressions with that name, if it has whole numbers.
func (r *Ranking) NamePosition() string {
	if r.Archive != nil {
		return r.Archive.Position
	}
	numbers, categories := r.ListColumns()
	hasFraction := func(x float32) bool { return x != float32(int32(x)) }
	isText := func(value string) bool { return strings.Trim(value, "0123456789") != "" }
	if i := FindColumn(numbers, PositionName); i >= 0 && numbers[i].InImpressions && !slices.ContainsFunc(r.Features.Numbers[i].Edges, hasFraction) {
		return numbers[i].Name
	}
	if i := FindColumn(categories, PositionName); i >= 0 && categories[i].InImpressions && !slices.ContainsFunc(r.Features.Categories[i].Values, isText) {
		return categories[i].Name
	}
	return ""
}
