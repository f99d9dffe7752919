package importer

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/importer/standin"
	"github.com/ringleader-dev/ringleader/dataset/impressions"
	"github.com/ringleader-dev/ringleader/dataset/internal/table"
	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/internal/scratch"
	"github.com/ringleader-dev/ringleader/internal/spelling"
	"github.com/ringleader-dev/ringleader/internal/strictjson"
)

// DraftImpressions is the folder in which another program leaves impressions for Complete. That
// program has sorted them by user, so Complete reads one file at a time. The format is in
// docs/reference/impressions.md.
const DraftImpressions = "impressions"

// draftRanking is the file ranking.json of that folder.
type draftRanking struct {
	Labels     []string                `json:"labels"`
	Numbers    []dataset.ArchiveColumn `json:"numbers"`
	Categories []dataset.ArchiveColumn `json:"categories"`
	Position   string                  `json:"position"`
	CutMS      int64                   `json:"cut_ms"`
	UntilMS    int64                   `json:"until_ms"`
}

// draftImpressions reads that folder.
type draftImpressions struct {
	draftRanking
	dir       string
	source    impressions.Source
	catalogue map[string]dataset.Item // by the canonical id
	words     *standin.Words          // nil: texts do not place items
}

// openDraftImpressions returns nil if a data set's folder has no impressions. Otherwise it removes
// what an earlier call has made of them, and writes the late actions.
func openDraftImpressions(ctx context.Context, dir string, m *dataset.Meta) (*draftImpressions, error) {
	d := &draftImpressions{dir: filepath.Join(dir, DraftImpressions), catalogue: map[string]dataset.Item{}}
	if _, err := os.Stat(d.dir); errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err := d.readRanking(); err != nil {
		return nil, fmt.Errorf("ranking.json: %w", err)
	}
	err := d.eachFile(ctx, "items", func(c *columnReader) error {
		ids := c.readTexts("id")
		texts, interests := c.readTextsOrEmpty("text"), c.readTextsOrEmpty("interest")
		for i := 0; i < c.Rows() && c.err == nil; i++ {
			d.catalogue[spelling.Canonical(ids[i])] = dataset.Item{ID: ids[i], Text: texts[i], Interest: interests[i]}
		}
		return c.err
	})
	if err != nil {
		return nil, err
	}
	late, err := d.readLate(ctx, m)
	if err != nil {
		return nil, err
	}
	m.Ranking, m.Leaks = nil, nil
	if *m, err = dataset.WriteLate(dir, *m, late); err != nil {
		return nil, err
	}
	return d, os.RemoveAll(filepath.Join(dir, dataset.RequestsDir))
}

func (d *draftImpressions) readRanking() error {
	f, err := os.Open(filepath.Join(d.dir, "ranking.json"))
	if err != nil {
		return err
	}
	defer f.Close()
	if err := strictjson.Decode(f, &d.draftRanking); err != nil {
		return err
	}
	o := Options{Labels: d.Labels, Numbers: appendNewNames(d.Numbers, nil), Categories: appendNewNames(d.Categories, nil)}
	if d.Position != "" && dataset.FindColumn(slices.Concat(d.Numbers, d.Categories), d.Position) < 0 {
		return fmt.Errorf("position %q: want one of the numbers or categories, or none", d.Position)
	}
	return o.checkLabels()
}

// eachFile calls use for the Parquet files of a subfolder, in the order of their names.
func (d *draftImpressions) eachFile(ctx context.Context, folder string, use func(*columnReader) error) error {
	names, err := fs.Glob(os.DirFS(d.dir), folder+"/part-*.parquet")
	if err != nil {
		return err
	}
	for _, name := range names {
		raw, err := os.ReadFile(filepath.Join(d.dir, filepath.FromSlash(name)))
		if err != nil {
			return err
		}
		t, err := table.Open(name, raw)
		if err != nil {
			return err
		}
		if err := use(&columnReader{Table: t, ctx: ctx}); err != nil {
			return err
		}
	}
	return nil
}

// write gives the impressions to a data set that is complete without them.
func (d *draftImpressions) write(ctx context.Context, dir string, m *dataset.Meta, waivers objection.Waivers) (_ dataset.Meta, err error) {
	s := &d.source
	if s.StartMS, err = findDraftWindowStart(ctx, dir, m); err != nil {
		return *m, err
	}
	if s.CutMS, s.UntilMS = d.CutMS, d.UntilMS; s.CutMS < s.StartMS || s.UntilMS < s.CutMS {
		return *m, fmt.Errorf("ranking.json: cut_ms %d, until_ms %d: want times in this order, from %d on, where the item vectors end",
			s.CutMS, s.UntilMS, s.StartMS)
	}
	s.Labels, s.Position = d.Labels, d.Position
	s.Numbers, s.Categories = d.Numbers, d.Categories
	for i, c := range slices.Concat(d.Numbers, d.Categories) {
		if !c.InImpressions {
			s.FromCatalogue = append(s.FromCatalogue, i)
		}
	}
	items, err := d.numberItems(ctx)
	if err != nil {
		return *m, err
	}
	s.EachUser = func(use func(string, []impressions.Impression) error) error { return d.eachUser(ctx, items, use) }
	s.EachItemFeatures = func(use func(string, []float32, []int32) error) error { return d.eachItemFeatures(ctx, use) }
	s.Tables.HasOwnVectors = !standin.Made(m)
	s.Tables.DescribeItems = func(items []dataset.Item) error {
		for i := range items {
			x, listed := &items[i], d.catalogue[spelling.Canonical(items[i].ID)]
			x.Text, x.Interest = listed.Text, listed.Interest
			x.Vector = standin.PlaceText(m, d.words, x.Text)
		}
		return nil
	}
	s.Report = func(o *impressions.Outcome, m *dataset.Meta) (err error) {
		remedy := fmt.Sprintf("subtract %d from the impressions' time_ms, or correct the clock of the actions", 1000*o.Leak.FindOffset(.99))
		m.Leaks, err = checkLeaks(o, nil, waivers, remedy)
		return err
	}
	work, err := scratch.CreateTemp("ringleader-import-")
	if err != nil {
		return *m, err
	}
	defer func() { err = errors.Join(err, work.Remove()) }()
	return impressions.Write(ctx, dir, work.Path, s)
}

func findDraftWindowStart(ctx context.Context, dir string, m *dataset.Meta) (int64, error) {
	lastMS, hasOnlyDates := m.CutMS-dayMS, true
	err := dataset.ReadDraftUsers(ctx, dir, *m, func(s dataset.Sequence) {
		for _, ms := range s.TimeMS {
			if hasOnlyDates = hasOnlyDates && ms%dayMS == 0; ms <= m.CutMS {
				lastMS = max(lastMS, ms)
			}
		}
	})
	return chooseWindowStart(m.CutMS, lastMS, hasOnlyDates), err
}

// numberItems lists the shown items in the source, and returns the place of each.
func (d *draftImpressions) numberItems(ctx context.Context) (map[string]int32, error) {
	numbers := map[string]int32{}
	err := d.eachFile(ctx, "shown", func(c *columnReader) error {
		for _, id := range c.readIDs("item") {
			numbers[id] = 0
		}
		return c.err
	})
	if err == nil && len(numbers) == 0 {
		err = errors.New("shown/part-*.parquet: want at least one impression")
	}
	d.source.Items = slices.Sorted(maps.Keys(numbers))
	for i, id := range d.source.Items {
		numbers[id] = int32(i)
	}
	return numbers, err
}

// eachUser implements impressions.Source.EachUser.
func (d *draftImpressions) eachUser(ctx context.Context, items map[string]int32, use func(string, []impressions.Impression) error) error {
	var rows userRows
	var current string
	endUser := func() error {
		if current == "" {
			return nil
		}
		shown, err := rows.finish(&d.source.Window)
		if err != nil {
			return err
		}
		return use(current, shown)
	}
	err := d.eachFile(ctx, "shown", func(c *columnReader) error {
		users, times, ids := c.readIDs("user"), c.readIntegers("time_ms"), c.readIDs("item")
		requests, chunks := c.readTextsOrEmpty("request"), c.readTextsOrEmpty("chunk")
		surfaces := c.readTextsOrEmpty("surface")
		labels := c.readLabels(d.Labels)
		features := d.readFeatures(c, func(f dataset.ArchiveColumn) bool { return f.InImpressions })
		for i := 0; i < c.Rows() && c.err == nil; i++ {
			if users[i] != current {
				if current != "" && dataset.CompareUsers(current, users[i]) > 0 {
					return fmt.Errorf("%s: row %d: user %q follows %q: want the order of the sequences, across all files", c.Name, i, users[i], current)
				}
				if err := endUser(); err != nil {
					return err
				}
				current = users[i]
			}
			x := impressions.Impression{TimeMS: times[i], Item: items[ids[i]], Surface: d.source.Names.Add(surfaces[i]), Labels: labels[i]}
			rows.addImpression(x, requests[i], chunks[i])
			rows.numbers, rows.categories = features.appendRow(rows.numbers, rows.categories, i)
		}
		return c.err
	})
	if err != nil {
		return err
	}
	return endUser()
}

// eachItemFeatures implements impressions.Source.EachItemFeatures.
func (d *draftImpressions) eachItemFeatures(ctx context.Context, use func(string, []float32, []int32) error) error {
	return d.eachFile(ctx, "items", func(c *columnReader) error {
		ids := c.readTexts("id")
		features := d.readFeatures(c, func(f dataset.ArchiveColumn) bool { return f.InCatalogue })
		for i := 0; i < c.Rows() && c.err == nil; i++ {
			numbers, categories := features.appendRow(nil, nil, i)
			c.err = use(ids[i], numbers, categories)
		}
		return c.err
	})
}

// draftFeatures has the columns of a file's features. One that the file does not supply is nil.
type draftFeatures struct {
	numbers    [][]float32
	categories [][]int32 // numbers of the source's names
}

func (d *draftImpressions) readFeatures(c *columnReader, isSupplied func(dataset.ArchiveColumn) bool) draftFeatures {
	f := draftFeatures{make([][]float32, len(d.Numbers)), make([][]int32, len(d.Categories))}
	for k, column := range d.Numbers {
		if isSupplied(column) {
			f.numbers[k] = c.readNumbers(column.Name, dataset.MissingNumber())
		}
	}
	for k, column := range d.Categories {
		if isSupplied(column) {
			f.categories[k] = c.readCategories(column.Name, &d.source.Names)
		}
	}
	return f
}

func (f *draftFeatures) appendRow(numbers []float32, categories []int32, row int) ([]float32, []int32) {
	for _, column := range f.numbers {
		if numbers = append(numbers, dataset.MissingNumber()); column != nil {
			numbers[len(numbers)-1] = column[row]
		}
	}
	for _, column := range f.categories {
		if categories = append(categories, 0); column != nil {
			categories[len(categories)-1] = column[row]
		}
	}
	return numbers, categories
}
