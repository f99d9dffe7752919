package serving

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/parquet-go/parquet-go"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/parquetfile"
)

// Most readers of a folder of Parquet files skip names that begin with an underscore. Polars skips
// only empty files, so the claim is a part of the table, without rows.
const (
	listsName       = "_lists.parquet" // has the listsClaim in its metadata, under claimKey
	formerListsName = "_lists.json"    // the listsClaim of a folder from before 0.14
	claimKey        = "ringleader.lists"
	successName     = "_SUCCESS" // empty, and written last, as Spark does
)

// listGroupRows is the number of rows in a row group of lists.
const listGroupRows = 1 << 16

// ErrOtherLists means that a folder has files that would be mixed with the new lists.
var ErrOtherLists = errors.New("want a new folder")

// ListRow is an item of a user's list.
type ListRow struct {
	User  string  `parquet:"user"`
	Rank  int32   `parquet:"rank"` // from 1
	Item  string  `parquet:"item"`
	Score float64 `parquet:"score"`
}

// ListOptions describe the lists that WriteLists writes.
type ListOptions struct {
	Out     checkpoints.Store
	Scratch string // directory for temporary files
	// Settings has all that the lists depend on, by name. A folder takes only one such set.
	Settings map[string]string
	NowMS    int64 // the present, in unix milliseconds
	// Make passes the lists of the users from first to before end to write, in order. nowMS is
	// NowMS of the run that began the folder.
	Make func(ctx context.Context, first, end int, nowMS int64, write func([]ListRow) error) error

	Users, PartUsers int // in all, and in a file
	Share, Shares    int // as in Options
	Progress         func(Progress)
}

// ListReport describes a run of WriteLists.
type ListReport struct {
	Files int `json:"files"` // of all shares
	Found int `json:"found"` // files of this share that an earlier run had finished
	Lists int `json:"lists"` // that this run has written, with their rows
	Rows  int `json:"rows"`
	// Missing lists the shares without which the folder is incomplete.
	Missing []int `json:"missing_parts,omitempty"`
	// DefaultFeatures names the features for which a ranker has read the usual value. The caller of
	// WriteLists sets it.
	DefaultFeatures []string `json:"default_features,omitempty"`
}

// listsClaim is written before the first file. Since all files of a folder have its settings, a run
// can keep those that exist, and shares need no other contact.
type listsClaim struct {
	Settings map[string]string `json:"settings"`
	BeganMS  int64             `json:"began_ms"`
}

func nameListFile(k int) string { return fmt.Sprintf("part-%05d.parquet", k) }

// WriteLists writes each user's recommendations to a folder of Parquet files. It continues an
// interrupted run, and holds only a row group in memory.
func WriteLists(ctx context.Context, o ListOptions) (*ListReport, error) {
	shares := max(o.Shares, 1)
	if o.PartUsers < 1 || o.Share < 0 || o.Share >= shares {
		return nil, fmt.Errorf("share %d of %d with %d users in a file: want 0 <= share < shares, and a user", o.Share, shares, o.PartUsers)
	}
	beganMS, err := o.claimFolder(ctx)
	if err != nil {
		return nil, err
	}
	r := &ListReport{Files: (o.Users-1)/o.PartUsers + 1}
	countUsers := func(k int) int { return min(o.PartUsers, o.Users-k*o.PartUsers) }
	var p Progress
	for k := o.Share; k < r.Files; k += shares {
		p.Total += countUsers(k)
	}
	for k := o.Share; k < r.Files; k += shares {
		isFound, err := o.hasFile(ctx, nameListFile(k))
		if err != nil {
			return nil, err
		}
		if isFound {
			r.Found++
			p.Found += countUsers(k)
		} else if err := o.writeFile(ctx, k, beganMS, r, p); err != nil {
			return nil, err
		}
		p.Done += countUsers(k)
		o.Progress(p)
	}
	// This asks for each file, because a listing may lag behind.
	for k := range r.Files {
		if k%shares == o.Share || slices.Contains(r.Missing, k%shares) {
			continue
		}
		if isFound, err := o.hasFile(ctx, nameListFile(k)); err != nil {
			return nil, err
		} else if !isFound {
			r.Missing = append(r.Missing, k%shares)
		}
	}
	if slices.Sort(r.Missing); len(r.Missing) > 0 {
		return r, nil
	}
	return r, checkpoints.WriteObject(ctx, o.Out, successName, nil, false)
}

func (o *ListOptions) hasFile(ctx context.Context, name string) (bool, error) {
	_, err := o.Out.Stat(ctx, name)
	if errors.Is(err, checkpoints.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// claimFolder begins the folder, or checks that it was begun with the same settings.
func (o *ListOptions) claimFolder(ctx context.Context) (beganMS int64, _ error) {
	// The listing comes first: another share's files are never older than its claim.
	files, err := o.Out.List(ctx, "")
	if err != nil && !errors.Is(err, checkpoints.ErrDenied) { // a writer may lack this right
		return 0, err
	}
	isClaimed, err := o.hasFile(ctx, listsName)
	if err != nil {
		return 0, err
	}
	isFormer, err := o.hasFile(ctx, formerListsName)
	if err != nil {
		return 0, err
	}
	for _, f := range files {
		if !isClaimed && !isFormer && !strings.HasPrefix(f.Name, ".") {
			return 0, fmt.Errorf("%s has the file %s, and no %s: %w", o.Out.URL(), f.Name, listsName, ErrOtherLists)
		}
	}
	own := listsClaim{Settings: map[string]string{"part-users": fmt.Sprint(o.PartUsers)}, BeganMS: o.NowMS}
	maps.Copy(own.Settings, o.Settings)
	name := formerListsName
	if !isFormer {
		name = listsName
		if err := o.writeClaim(ctx, own); !errors.Is(err, checkpoints.ErrExist) {
			return own.BeganMS, err
		}
	}
	file, err := checkpoints.ReadObject(ctx, o.Out, name, maxManifest)
	if err != nil {
		return 0, err
	}
	first, err := parseClaim(name, file)
	if err != nil {
		return 0, fmt.Errorf("%s/%s: %w; %w", o.Out.URL(), name, err, ErrOtherLists)
	}
	names := slices.AppendSeq(slices.Collect(maps.Keys(own.Settings)), maps.Keys(first.Settings))
	for _, name := range slices.Sorted(slices.Values(names)) {
		if before, now := first.Settings[name], own.Settings[name]; before != now {
			return 0, fmt.Errorf("%s has lists whose %s is %q, not %q: %w", o.Out.URL(), name, before, now, ErrOtherLists)
		}
	}
	return first.BeganMS, nil
}

// writeClaim returns checkpoints.ErrExist if the folder has a claim.
func (o *ListOptions) writeClaim(ctx context.Context, c listsClaim) error {
	text, err := json.Marshal(c)
	if err != nil {
		return err
	}
	var file bytes.Buffer
	if err := parquet.Write(&file, []ListRow{}, parquetfile.WriterOptions(parquet.KeyValueMetadata(claimKey, string(text)))...); err != nil {
		return err
	}
	return checkpoints.WriteObject(ctx, o.Out, listsName, file.Bytes(), true)
}

func parseClaim(name string, file []byte) (c listsClaim, _ error) {
	if name == listsName {
		table, err := parquetfile.Open(bytes.NewReader(file), int64(len(file)))
		if err != nil {
			return c, err
		}
		text, _ := table.Lookup(claimKey)
		file = []byte(text)
	}
	err := json.Unmarshal(file, &c)
	return c, err
}

// writeFile writes file k, and adds it to a report. p is the progress before it.
func (o *ListOptions) writeFile(ctx context.Context, k int, nowMS int64, r *ListReport, p Progress) error {
	_, err := putSpooled(ctx, o.Out, o.Scratch, nameListFile(k), func(file io.Writer) error {
		w := parquet.NewGenericWriter[ListRow](file,
			parquetfile.WriterOptions(parquet.Compression(&parquet.Snappy), parquet.MaxRowsPerRowGroup(listGroupRows))...)
		err := o.Make(ctx, k*o.PartUsers, min((k+1)*o.PartUsers, o.Users), nowMS, func(list []ListRow) error {
			r.Lists++
			r.Rows += len(list)
			p.Done++
			o.Progress(p)
			_, err := w.Write(list)
			return err
		})
		return cmp.Or(err, w.Close())
	})
	return err
}
