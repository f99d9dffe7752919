// Package importer makes a data set from logs: CSV, JSON lines or Parquet, in any order. The logs
// may be larger than memory. It uses an embedded DuckDB, which no other package links. Programs
// with the build tag lean are without DuckDB, and Import returns an error.
//
// The same sources and options give the same bytes, and so the same digest. The number of threads
// does not matter. The order of the rows matters only with SplitLeaveOneOut.
package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/text/encoding"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/objection"
)

// Options of an import. A column may also be a DuckDB expression over the source's columns:
//
//	Action: "CASE WHEN quantity < 0 THEN 'cancel' ELSE 'purchase' END"
//
// In expressions for ids, and in SQL, all values of CSV and JSON files are text. In other
// expressions, a column is a number or a timestamp if all its values are.
type Options struct {
	// files, folders or patterns: .csv .tsv .txt .dat .log .json .jsonl .ndjson (each also .gz or
	// .zst) .parquet .pq. The import reads the rows of all files.
	Sources []string
	// further arguments of DuckDB's read_csv for the sources: "delim='::', header=false"
	CSV string
	// the same for Items and Vectors; empty: CSV, if its delimiter is in the first line of the file
	ItemsCSV string
	// SkipBad leaves out rows that cannot be imported, and counts them. Otherwise Import refuses
	// them.
	SkipBad bool
	Out     string // the folder to create. It may exist if it is empty.
	Name    string // of the data set; empty: the last part of Out
	// CopiedTo is the place of the data set if Out is only a temporary folder.
	CopiedTo string

	User string // column with the user's id, read as text
	Time string // column with a timestamp, a date, or a number of s, ms, us or ns since 1970
	Item string // column with the item's id, read as text
	// TimeFormat is s, ms, us, ns, or a format of DuckDB's strptime; empty: the one format that
	// fits
	TimeFormat string
	Action     string // column with the action type; empty: all actions have the type "action"
	Duration   string // column with seconds, not negative; nulls are 0; empty: none
	Surface    string // column with the place of the action; nulls are "(none)"; empty: none
	Where      string // condition for the rows to import
	// SQL replaces the six columns and Where. It is a query over the views src1, src2, …, one for
	// each of Sources. Its result has the columns user, time, item, and optionally action, duration
	// and surface.
	SQL string

	// action types that the model learns to predict; may be empty if there is only one type
	Positive []string

	// file with a row for each item; empty: the texts come from the sources
	Items  string
	ItemID string // column of Items with the item's id; empty: the same as Item
	// columns of Items with texts, which are joined by spaces; empty: items have no text
	ItemText []string
	Interest string // column of Items with the item's interest or category

	// Vectors is a file with item vectors, of any of the kinds above. It has a column "id" or
	// "item" (or ItemID), and a column "vector" or "embedding" with lists of numbers. Every item of
	// the catalogue needs a vector. If Vectors is empty, the import computes vectors, see standin.
	Vectors string

	// Requests is a table of impressions, for ranking: a source like those above, or a .sql file
	// with a query. It has a row for each item that was shown to a user. Its columns are those that
	// User, Time and Item name, or else user, time and item; those of Labels; and optionally
	// request, surface and chunk.
	Requests string
	// columns of Requests, or expressions that may end with AS and a name; an impression has the
	// label if the value is more than 0
	Labels []string
	// RequestID is the column of Requests that names the page; empty: request, if there is one.
	RequestID string
	// RequestShift is added to the times of Requests.
	RequestShift time.Duration
	// Numbers and Categories are the ranker's own features: columns of Requests or, if that lacks
	// them, of Items.
	Numbers, Categories []string
	// Position is the column of Requests with the place on the page; empty: position, if there is
	// such a column of whole numbers.
	Position string
	// RankCut and RankUntil are times like Cut. A ranker trains on requests from Cut to RankCut,
	// and is evaluated on those from RankCut to RankUntil. Empty: half of the time up to RankUntil,
	// and the end of the evaluation window. With CutAtEnd as RankCut, all requests after Cut train.
	RankCut, RankUntil string

	// Split says which actions are kept for evaluation; empty: SplitTime
	Split Split
	// Cut is the end of the training data: 2006-01-02, 2006-01-02 15:04:05 (UTC), RFC 3339 or unix
	// seconds, or CutAtEnd; empty: EvalDays before the last action
	Cut      string
	EvalDays float64 // days after the cut that the evaluation uses; 0: 14, or less for a short log
	Holdout  float64 // fraction of users that are held out from training
	// the catalogue has the items with positive actions of at least this number of users up to the
	// cut; 0: 1
	MinItemUsers int
	// AllItems takes the place of MinItemUsers: the catalogue has every item of Sources, Items and
	// Vectors, also without a positive action.
	AllItems    bool
	AllowFuture bool // accept times later than Now
	Now         time.Time

	Waivers objection.Waivers

	Memory  string // limit of DuckDB's memory: "4GB"; empty: 80 % of the machine's
	Threads int    // of DuckDB; 0: one for each core

	// OpenStore opens s3://BUCKET, for Sources, Items, Vectors and Requests. nil: all are local.
	OpenStore func(ctx context.Context, url string) (checkpoints.Store, error)

	Log func(line string) // receives lines about the data that were found and dropped; may be nil

	copies fetched

	storedEncodings map[string]encoding.Encoding // by name, see stored.findEncodings
}

// CutAtEnd is the value of Options.Cut with which a job trains up to the last action.
const CutAtEnd = "end"

// withDefaults fills in empty options, and checks what does not depend on the sources.
func (o Options) withDefaults() (Options, error) {
	if rest, ok := strings.CutPrefix(o.Out, "file://"); ok {
		o.Out = rest
	}
	// A shell turns folder/* also into the name of Spark's mark of success.
	o.Sources = slices.DeleteFunc(slices.Clone(o.Sources), func(s string) bool { return filepath.Base(s) == "_SUCCESS" })
	switch {
	case o.Out == "":
		return o, errors.New("out: want a folder")
	case strings.Contains(o.Out, "://"):
		return o, fmt.Errorf("out %q: want a local folder; copy it to the store after the import", o.Out)
	case o.SQL != "" && (o.User+o.Time+o.Item+o.Action+o.Duration+o.Surface+o.Where != ""):
		return o, errors.New("sql: want no user, time, item, action, duration, surface or where with it, because the query has the columns")
	case !(o.Holdout >= 0 && o.Holdout < 1):
		return o, fmt.Errorf("holdout %g: want at least 0, below 1", o.Holdout)
	case !(o.EvalDays >= 0 && o.EvalDays <= 3660):
		return o, fmt.Errorf("eval-days %g: want 0 (for the default) to 3660", o.EvalDays)
	case o.MinItemUsers < 0:
		return o, fmt.Errorf("min-item-users %d: want at least 0", o.MinItemUsers)
	case o.Items == "" && o.SQL != "" && len(o.ItemText) > 0 && len(o.Sources) > 1:
		return o, errors.New("item-text: want the option items with sql and several sources, because it is not clear which source has the texts")
	}
	if err := cmp.Or(o.checkSplit(), o.checkTexts()); err != nil {
		return o, err
	}
	o.User, o.Time, o.Item = cmp.Or(o.User, "user"), cmp.Or(o.Time, "time"), cmp.Or(o.Item, "item")
	o.ItemID = cmp.Or(o.ItemID, o.Item)
	o.Name = cmp.Or(o.Name, filepath.Base(o.Out))
	if o.MinItemUsers = max(o.MinItemUsers, 1); o.AllItems {
		o.MinItemUsers = 0
	}
	if o.Now.IsZero() {
		o.Now = time.Now()
	}
	if o.Log == nil {
		o.Log = func(string) {}
	}
	return o, nil
}

// checkTexts checks the options that are texts with a form of their own, and the names of files, so
// that an error does not come after hours of work.
func (o *Options) checkTexts() error {
	for _, csv := range []string{o.CSV, o.ItemsCSV} {
		a, err := parseArguments(csv)
		if err != nil {
			return err
		}
		if _, err := o.findEncoding(a); err != nil {
			return err
		}
	}
	for _, file := range [][2]string{{"items", o.Items}, {"vectors", o.Vectors}, {"requests", o.Requests}} {
		if file[1] == "" || o.isRemote(file[1]) {
			continue
		}
		if _, err := findFiles(file[1]); err != nil {
			return fmt.Errorf("%s: %w", file[0], err)
		}
	}
	for _, t := range [][2]string{{"cut", o.Cut}, {"rank-cut", o.RankCut}, {"rank-until", o.RankUntil}} {
		isWord := t[1] == CutAtEnd && t[0] != "rank-until" || t == [2]string{"rank-cut", CutLastDay}
		if _, err := ParseTime(cmp.Or(t[1], "0")); err != nil && !isWord {
			return fmt.Errorf("%s: %w", t[0], err)
		}
	}
	return checkTimeFormat(o.TimeFormat)
}

// checkLabels checks the options that a data set needs with its first impressions.
func (o *Options) checkLabels() error {
	if len(o.Labels) == 0 || len(o.Labels) > dataset.MaxLabels {
		return fmt.Errorf("labels: %d given: want the names of 1 to %d columns of the requests", len(o.Labels), dataset.MaxLabels)
	}
	return o.checkFeatures()
}

// ParseTime reads a time of the command line and returns unix milliseconds.
func ParseTime(text string) (int64, error) {
	for _, layout := range []string{time.RFC3339, "2006-01-02 15:04:05", "2006-01-02 15:04", "2006-01-02"} {
		if t, err := time.Parse(layout, text); err == nil {
			return t.UnixMilli(), nil
		}
	}
	if s, err := strconv.ParseInt(text, 10, 64); err == nil && s > -1e11 && s < 1e11 {
		return s * 1000, nil
	}
	return 0, fmt.Errorf("%q: want a date (2006-01-02), a time in UTC (2006-01-02 15:04:05), RFC 3339 or unix seconds", text)
}
