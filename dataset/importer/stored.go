package importer

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/ianaindex"

	"github.com/ringleader-dev/ringleader/dataset"
)

// stored has the options that say how a log is read. A data set keeps them for the logs of later
// days. The fields are those of Options, as the user gave them.
type stored struct {
	CSV          string   `json:"csv,omitempty"`
	ItemsCSV     string   `json:"items_csv,omitempty"`
	SkipBad      bool     `json:"skip_bad,omitempty"`
	User         string   `json:"user,omitempty"`
	Time         string   `json:"time,omitempty"`
	Item         string   `json:"item,omitempty"`
	TimeFormat   string   `json:"time_format,omitempty"`
	Action       string   `json:"action,omitempty"`
	Duration     string   `json:"duration,omitempty"`
	Surface      string   `json:"surface,omitempty"`
	Where        string   `json:"where,omitempty"`
	SQL          string   `json:"sql,omitempty"`
	Positive     []string `json:"positive,omitempty"`
	Items        string   `json:"items,omitempty"`
	ItemID       string   `json:"item_id,omitempty"`
	ItemText     []string `json:"item_text,omitempty"`
	Interest     string   `json:"interest,omitempty"`
	Vectors      string   `json:"vectors,omitempty"`
	MinItemUsers int      `json:"min_item_users,omitempty"`
	AllItems     bool     `json:"all_items,omitempty"`
	AllowFuture  bool     `json:"allow_future,omitempty"`
	RoundVectors bool     `json:"round_vectors,omitempty"` // of AddOptions
	// FoundFormat is the format of times that the import has found. The dates of one day often fit
	// several.
	FoundFormat string `json:"found_time_format,omitempty"`

	// These say how impressions are read. The names of their labels and features are in
	// dataset.Ranking, and Labels is set only if some are expressions.
	Labels        []string      `json:"labels,omitempty"`
	RequestID     string        `json:"request_id,omitempty"`
	RequestShift  time.Duration `json:"request_shift_ns,omitempty"`
	RequestTime   string        `json:"found_request_time,omitempty"` // column or expression
	RequestFormat string        `json:"found_request_time_format,omitempty"`
	// CutAtEnd, or empty: a date holds only once
	RankCut string `json:"rank_cut,omitempty"`

	strict bool // the user has just named Positive, so the data set must have these types
}

func storedOf(o *Options) stored {
	return stored{
		CSV: o.CSV, ItemsCSV: o.ItemsCSV, SkipBad: o.SkipBad, User: o.User, Time: o.Time, Item: o.Item,
		TimeFormat: o.TimeFormat, Action: o.Action, Duration: o.Duration, Surface: o.Surface, Where: o.Where, SQL: o.SQL,
		Positive: o.Positive, Items: o.Items, ItemID: o.ItemID, ItemText: o.ItemText, Interest: o.Interest,
		Vectors: o.Vectors, MinItemUsers: o.MinItemUsers, AllItems: o.AllItems, AllowFuture: o.AllowFuture,
	}
}

// rememberRequests stores how a table of impressions was read.
func (s *stored) rememberRequests(o *Options, t *shownTable) {
	if s.Labels = nil; !slices.Equal(o.Labels, nameLabels(o.Labels)) {
		s.Labels = o.Labels
	}
	s.RequestID = o.RequestID
	s.RequestShift = o.RequestShift
	s.RequestTime = t.time
	s.RequestFormat = t.timeFormat
	if o.RankCut == CutAtEnd {
		s.RankCut = CutAtEnd
	}
}

// readStored returns the options of a data set, which are empty if it has none.
func readStored(m *dataset.Meta) (s stored, err error) {
	if m.Growth == nil || m.Growth.Options == nil {
		return s, nil
	}
	if err := json.Unmarshal(m.Growth.Options, &s); err != nil {
		return s, fmt.Errorf("read the options in %s: %w", dataset.MetaName, err)
	}
	return s, nil
}

func (s *stored) writeTo(w *dataset.Writer) error {
	text, err := json.Marshal(s)
	w.SetOptions(text)
	return err
}

// fillIn sets the options that are empty. A query and the columns exclude each other, so one that
// is given replaces the other.
func (s *stored) fillIn(o *Options) {
	fields := map[*string]string{
		&o.CSV: s.CSV, &o.ItemsCSV: s.ItemsCSV, &o.TimeFormat: s.TimeFormat,
		&o.Items: s.Items, &o.ItemID: s.ItemID, &o.Interest: s.Interest, &o.Vectors: s.Vectors, &o.RequestID: s.RequestID,
	}
	if o.SQL == "" {
		if o.User+o.Time+o.Item+o.Action+o.Duration+o.Surface+o.Where == "" {
			o.SQL = s.SQL
		}
		fields[&o.User], fields[&o.Time], fields[&o.Item], fields[&o.Where] = s.User, s.Time, s.Item, s.Where
		fields[&o.Action], fields[&o.Duration], fields[&o.Surface] = s.Action, s.Duration, s.Surface
	}
	for field, value := range fields {
		*field = cmp.Or(*field, value)
	}
	o.storedEncodings = s.findEncodings()
	o.RequestShift = cmp.Or(o.RequestShift, s.RequestShift)
	if o.Positive == nil {
		o.Positive = s.Positive
	}
	if o.ItemText == nil {
		o.ItemText = s.ItemText
	}
	o.SkipBad, o.AllowFuture = o.SkipBad || s.SkipBad, o.AllowFuture || s.AllowFuture
	if o.MinItemUsers == 0 && !o.AllItems {
		o.MinItemUsers, o.AllItems = s.MinItemUsers, s.AllItems
	}
}

// formerEncodings are names of Python and Windows that data sets from before 0.14 may have stored.
var formerEncodings = map[string]string{"latin-1": "latin1", "utf-8-sig": "utf-8", "ansi": "windows-1252", "mac-roman": "macintosh"}

// findEncodings returns the encodings that the options name. Before 0.14, a name could also be one
// of formerEncodings or of IANA, and have "_" for "-". The options cannot be rewritten with today's
// names, because IANA's code pages of DOS have none.
func (s *stored) findEncodings() map[string]encoding.Encoding {
	byName := map[string]encoding.Encoding{}
	for _, csv := range []string{s.CSV, s.ItemsCSV} {
		a, _ := parseArguments(csv) // checkTexts refuses other texts, and unknown names
		name := a.textOf("encoding")
		label := strings.ReplaceAll(strings.ToLower(strings.TrimSpace(name)), "_", "-")
		label = cmp.Or(formerEncodings[label], label)
		if found, err := htmlindex.Get(label); err == nil {
			byName[name] = found
		} else if found, err := ianaindex.IANA.Encoding(label); err == nil {
			byName[name] = found
		}
	}
	return byName
}

// leastUsers returns how many users must choose an item before it enters the catalogue.
func (s *stored) leastUsers() int {
	if s.AllItems {
		return 0
	}
	return max(s.MinItemUsers, 1)
}
