package importer

import (
	"cmp"
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"math"
	"os"
	"slices"

	"github.com/ringleader-dev/ringleader/dataset/impressions"
	"github.com/ringleader-dev/ringleader/internal/littleendian"
	"github.com/ringleader-dev/ringleader/internal/progress"
)

// sortImpressions replaces the table impressions by the table shown, which has numbers for users,
// items and surfaces, and is in the order of the users. The features go to a file instead, because
// DuckDB needs gigabytes to sort hundreds of columns.
func (w *rankingWriter) sortImpressions(ctx context.Context, features *featureFile) (err error) {
	progress.Report(ctx, "sorting the impressions", 0, 0)
	db, s := w.db, &w.source
	err = db.Exec(ctx,
		`CREATE TABLE shown_users AS SELECT CAST(row_number() OVER (ORDER BY substr(md5(u), 1, 16), u) - 1 AS INTEGER) AS idx, u AS id, n
			FROM (SELECT u, count(*) AS n FROM impressions GROUP BY u)`,
		"CREATE TABLE shown_items AS "+numberSQL("i", "impressions"),
		"CREATE TABLE shown_surfaces AS "+numberSQL("s", "impressions"))
	if err != nil {
		return err
	}
	if s.Items, err = db.QueryTexts(ctx, "SELECT id FROM shown_items ORDER BY idx"); err != nil {
		return err
	}
	surfaces, err := db.QueryTexts(ctx, "SELECT id FROM shown_surfaces ORDER BY idx")
	if err != nil {
		return err
	}
	w.surfaces = s.Names.AddAll(surfaces)
	if err := db.Exec(ctx, "SET preserve_insertion_order = true"); err != nil {
		return err
	}
	reader := newFeatureReader(&s.Names, w.table.features, func(f *feature) bool { return f.isShown })
	if err := features.writeRows(ctx, db, reader); err != nil {
		return err
	}
	return db.Exec(ctx,
		`CREATE TABLE shown AS SELECT users.idx AS u, t, items.idx AS i, surfaces.idx AS s, l, r, c, x.rowid AS place FROM impressions x
			JOIN shown_users users ON users.id = x.u JOIN shown_items items ON items.id = x.i JOIN shown_surfaces surfaces ON surfaces.id = x.s
			ORDER BY users.idx`,
		"DROP TABLE impressions")
}

// featureFile is a temporary file with the features of the table impressions. Each row's numbers,
// and then its categories, are at the place of its rowid.
type featureFile struct {
	file                *os.File // nil without features
	numbers, categories int
	record              []byte
}

// valuesAtATime is the approximate number of features that one query reads into memory.
const valuesAtATime = 1 << 22

func (f *featureFile) writeRows(ctx context.Context, db *database, reader *featureReader) (err error) {
	f.numbers, f.categories = len(reader.blankNumbers), len(reader.blankRows)
	if f.record = make([]byte, 4*(f.numbers+f.categories)); len(f.record) == 0 {
		return nil
	}
	if f.file, err = os.CreateTemp(db.dir, "features-"); err != nil {
		return err
	}
	var end int64
	if err := db.QueryRow(ctx, "SELECT coalesce(max(rowid) + 1, 0) FROM impressions", &end); err != nil {
		return err
	}
	step := int64(valuesAtATime / (f.numbers + f.categories + 3))
	block := make([]byte, min(step, end)*int64(len(f.record)))
	var numbers []float32
	var rows []int32
	for first := int64(0); first < end; first += step {
		progress.Report(ctx, "reading the features: impressions", int(first), int(end))
		query := fmt.Sprintf("SELECT rowid%s FROM impressions WHERE rowid >= %d AND rowid < %d", reader.columnsSQL(), first, first+step)
		err := db.QueryValues(ctx, query, func(row []driver.Value) error {
			numbers, rows = reader.appendRow(numbers[:0], rows[:0], row[1:])
			record := block[(row[0].(int64)-first)*int64(len(f.record)):]
			copy(record[copy(record, littleendian.Bytes(numbers)):], littleendian.Bytes(rows))
			return nil
		})
		if err != nil {
			return err
		}
		if _, err := f.file.Write(block); err != nil {
			return err
		}
	}
	return nil
}

// appendRow appends the features of a row.
func (f *featureFile) appendRow(numbers []float32, rows []int32, rowid int64) ([]float32, []int32, error) {
	if f.file == nil {
		return numbers, rows, nil
	}
	if _, err := f.file.ReadAt(f.record, rowid*int64(len(f.record))); err != nil {
		return nil, nil, err
	}
	numbers = slices.Grow(numbers, f.numbers)[:len(numbers)+f.numbers]
	rows = slices.Grow(rows, f.categories)[:len(rows)+f.categories]
	copied := copy(littleendian.Bytes(numbers[len(numbers)-f.numbers:]), f.record)
	copy(littleendian.Bytes(rows[len(rows)-f.categories:]), f.record[copied:])
	return numbers, rows, nil
}

func (f *featureFile) close() error {
	if f.file == nil {
		return nil
	}
	return errors.Join(f.file.Close(), os.Remove(f.file.Name()))
}

// eachShownUser implements impressions.Source.EachUser.
func (w *rankingWriter) eachShownUser(ctx context.Context, features *featureFile, use func(string, []impressions.Impression) error) error {
	chunks, err := w.db.divideUsers(ctx, "shown_users", chunkActions/4)
	if err != nil {
		return err
	}
	var rows userRows
	for _, c := range chunks {
		between := fmt.Sprintf("BETWEEN %d AND %d", c.first, c.last)
		ids, err := w.db.QueryTexts(ctx, "SELECT id FROM shown_users WHERE idx "+between+" ORDER BY idx")
		if err != nil {
			return err
		}
		windows, err := w.listWindows(ctx, between, len(ids))
		if err != nil {
			return err
		}
		current := c.first
		endUser := func() error {
			shown, err := rows.finish(windows[current-c.first])
			if err != nil {
				return err
			}
			return use(ids[current-c.first], shown)
		}
		err = w.db.QueryValues(ctx, "SELECT u, t, i, s, l, r, c, place FROM shown WHERE u "+between, func(row []driver.Value) error {
			if user := int(row[0].(int32)); user != current {
				if err := endUser(); err != nil {
					return err
				}
				current = user
			}
			return rows.addRow(row, w.surfaces, features)
		})
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		if err := endUser(); err != nil {
			return err
		}
	}
	return nil
}

// listWindows returns, for each user of a chunk, the window in which a request must not last longer
// than a day. It is empty for a user without actions, whose rows an import has always accepted.
func (w *rankingWriter) listWindows(ctx context.Context, between string, count int) ([]*impressions.Window, error) {
	if w.source.Old != nil {
		return slices.Repeat([]*impressions.Window{&w.source.Window}, count), nil
	}
	var windows []*impressions.Window
	query := "SELECT id IN (SELECT id FROM users) FROM shown_users WHERE idx " + between + " ORDER BY idx"
	none := &impressions.Window{}
	err := w.db.QueryValues(ctx, query, func(row []driver.Value) error {
		if hasActions := row[0].(bool); hasActions {
			windows = append(windows, &w.source.Window)
		} else {
			windows = append(windows, none)
		}
		return nil
	})
	return windows, err
}

// userRows turns the rows of one user into impressions. Rows with the same id of a request belong
// together, and so do rows without one that have the same time. A request has the time of its first
// row.
type userRows struct {
	shown      []impressions.Impression
	numbers    []float32
	categories []int32
	pages      map[pageKey]*page
	pageOf     []*page // by impression
}

// pageKey has the id of a request, or else its time.
type pageKey struct {
	id     string
	timeMS int64
}

type page struct {
	id              string
	firstMS, lastMS int64
	chunk           int64 // 0: the log names none
}

func (u *userRows) addRow(row []driver.Value, surfaces []int32, features *featureFile) (err error) {
	request, _ := row[5].(string)
	chunk, _ := row[6].(string)
	u.addImpression(impressions.Impression{TimeMS: row[1].(int64), Item: row[2].(int32), Surface: surfaces[row[3].(int32)], Labels: row[4].(int32)}, request, chunk)
	u.numbers, u.categories, err = features.appendRow(u.numbers, u.categories, row[7].(int64))
	return err
}

// addImpression adds a row, whose features the caller appends. Its request and chunk may be empty.
func (u *userRows) addImpression(x impressions.Impression, request, chunk string) {
	timeMS, key := x.TimeMS, pageKey{id: request}
	if request == "" {
		key.timeMS = timeMS
	}
	p := u.pages[key]
	if p == nil {
		if u.pages == nil {
			u.pages = map[pageKey]*page{}
		}
		p = &page{id: key.id, firstMS: timeMS, lastMS: timeMS}
		u.pages[key] = p
	}
	p.firstMS = min(p.firstMS, timeMS)
	p.lastMS = max(p.lastMS, timeMS)
	if chunk != "" {
		p.chunk = min(impressions.HashName(chunk), cmp.Or(p.chunk, math.MaxInt64))
	}
	u.pageOf = append(u.pageOf, p)
	u.shown = append(u.shown, x)
}

// splitLongPages takes the rows outside the window out of each request that lasts longer than a
// day. They keep their own times, and are no reason for an error.
func (u *userRows) splitLongPages(window *impressions.Window) {
	inside := map[*page]*page{}
	for i, p := range u.pageOf {
		if p.lastMS-p.firstMS <= dayMS {
			continue
		}
		timeMS := u.shown[i].TimeMS
		part := &page{id: p.id, firstMS: timeMS, lastMS: timeMS, chunk: p.chunk}
		if timeMS >= window.StartMS && timeMS < window.UntilMS {
			part = cmp.Or(inside[p], part)
			part.firstMS = min(part.firstMS, timeMS)
			part.lastMS = max(part.lastMS, timeMS)
			inside[p] = part
		}
		u.pageOf[i] = part
	}
}

// finish returns the impressions of the rows so far. They are valid until the next call of addRow.
func (u *userRows) finish(window *impressions.Window) ([]impressions.Impression, error) {
	u.splitLongPages(window)
	shown := u.shown
	numbers, categories := len(u.numbers)/len(shown), len(u.categories)/len(shown)
	for i, p := range u.pageOf {
		if p.lastMS-p.firstMS > dayMS {
			return nil, fmt.Errorf("some impressions are in requests that last longer than a day, such as %q from %s to %s: "+
				"want a different value for each request of a user, in the column request or the one that request-id names",
				p.id, formatTime(p.firstMS), formatTime(p.lastMS))
		}
		x := &shown[i]
		x.TimeMS = p.firstMS
		x.Key = impressions.HashName(p.id)
		x.Chunk = cmp.Or(p.chunk, x.OwnChunk())
		x.Numbers = u.numbers[i*numbers:][:numbers]
		x.Categories = u.categories[i*categories:][:categories]
	}
	*u = userRows{shown: shown[:0], numbers: u.numbers[:0], categories: u.categories[:0], pageOf: u.pageOf[:0]}
	return shown, nil
}
