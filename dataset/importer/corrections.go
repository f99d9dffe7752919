package importer

import (
	"context"
	"database/sql/driver"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/internal/spelling"
)

// An addition can add rows, but not take them back. This file finds the daily logs that have lost
// or changed a row since they were added.
//
// It hashes the rows as the importer has read them, not as the file has them. So a warehouse may
// reorder its rows, write them in another format, or change columns that no option reads.

// hashLog returns the hashes of one log's rows.
type hashLog func(path string) ([]rowHash, error)

// errNeedsOthers means that the rows of a log cannot be told from other sources' rows.
var errNeedsOthers = errors.New("the query also reads other sources")

// checkDailyActions is checkCorrections for the logs of actions. db has just read the sources,
// among which hasOthers reports further ones.
func (a *addition) checkDailyActions(ctx context.Context, db *database, g *growth, logs []dailyLog, hasOthers bool) error {
	return g.checkCorrections(ctx, ofActions, logs, a.Waivers, func(path string) (rows []rowHash, err error) {
		switch {
		case a.SQL != "" && hasOthers:
			return nil, errNeedsOthers
		case slices.Equal(a.Sources, []string{path}):
			return db.hashActions(ctx, &a.Options)
		}
		return db.readApart(ctx, &a.Options, func(apart *database, o *Options) ([]rowHash, error) {
			o.Sources = []string{path}
			if err := apart.readSources(ctx, o); err != nil {
				return nil, err
			}
			return apart.hashActions(ctx, o)
		})
	})
}

// checkDailyImpressions is checkCorrections for the logs of impressions, which w has just read.
func (w *rankingWriter) checkDailyImpressions(ctx context.Context, g *growth) error {
	return g.checkCorrections(ctx, ofImpressions, w.daily, w.o.Waivers, func(path string) ([]rowHash, error) {
		if w.hasRows && slices.Equal(w.table.sources, []string{path}) {
			return w.db.hashImpressions(ctx, &w.table)
		}
		return w.db.readApart(ctx, w.o, func(apart *database, o *Options) ([]rowHash, error) {
			t := w.table
			t.sources = []string{path}
			t.features = slices.Clone(t.features)
			t.leftOut = nil
			t.isTimeChosen = t.time != ""
			if err := apart.readImpressions(ctx, o, &t); err != nil {
				return nil, err
			}
			return apart.hashImpressions(ctx, &t)
		})
	})
}

// readApart calls read with a database and options of its own, which report nothing. The main one
// reads all logs together, and does not know which row came from which.
func (db *database) readApart(ctx context.Context, o *Options, read func(*database, *Options) ([]rowHash, error)) (_ []rowHash, err error) {
	dir, err := os.MkdirTemp(db.dir, "apart-")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	quiet := *o
	quiet.Log = func(string) {}
	apart, err := openDatabase(ctx, dir, &quiet)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, apart.close()) }()
	apart.adding, apart.timeFormat = true, db.timeFormat
	rows, err := read(apart, &quiet)
	if isEmptyTable(err) {
		return nil, nil
	}
	return rows, err
}

// checkCorrections records the rows of some logs, and objects to each changed one that lacks a row
// of its earlier form. A row that another log has is not lost.
func (g *growth) checkCorrections(ctx context.Context, kind logKind, logs []dailyLog, waivers objection.Waivers, hash hashLog) error {
	for _, log := range logs {
		name := kind.nameFile(filepath.Base(log.path))
		rows, err := hash(log.path)
		if err != nil { // the log was readable together with the others, or on an earlier day
			g.rows.fresh[name], err = "", ctx.Err()
		} else {
			err = g.rows.setRows(name, rows)
		}
		if err != nil {
			return err
		}
	}
	var unknown []string
	var found []objection.Objection
	for _, log := range logs {
		base := filepath.Base(log.path)
		if !log.isChanged || isBefore(base, g.old.Meta().FirstMS) {
			continue
		}
		name := kind.nameFile(base)
		lost, isKnown, err := g.rows.readOld(ctx, name)
		if err == nil && (!isKnown || g.rows.fresh[name] == "") {
			unknown = append(unknown, base)
			continue
		}
		if err == nil {
			lost, err = g.rows.dropPresent(ctx, lost, name)
		}
		if err != nil {
			return err
		}
		if len(lost) > 0 {
			found = append(found, objectToCorrection(kind, base, len(lost)))
		}
	}
	if err := waivers.Check(found...); err != nil {
		return err
	}
	for _, o := range found {
		g.say("warning", "%s", o.Reason)
	}
	if len(unknown) > 0 {
		g.say("warning", "these logs of %s have changed, and are read again without a record of their earlier rows: %.500s. "+
			"If they were corrected, the wrong rows stay; to replace them, add the logs to a data set from before that day", kind, strings.Join(unknown, " "))
	}
	return nil
}

func objectToCorrection(kind logKind, log string, lost int) objection.Objection {
	what := "rows"
	if kind == ofImpressions {
		what = "rows or labels"
	}
	day, _ := findDay(log)
	return objection.CorrectedLog.ObjectTo(string(kind)+"/"+log,
		fmt.Sprintf("the log of %s %s has lost or changed %d %s since it was added, and the data set keeps them", kind, log, lost, what),
		fmt.Sprintf("repeat this command on a data set from before %s, which then adds the later days too", day))
}

// hashActions hashes the table actions.
func (db *database) hashActions(ctx context.Context, o *Options) (rows []rowHash, err error) {
	columns := "u, t, i, a, s"
	if o.Duration != "" {
		columns += ", d"
	}
	var text []byte
	err = db.QueryValues(ctx, "SELECT "+columns+" FROM actions", func(row []driver.Value) error {
		text = appendValues(text[:0], row[1:]...)
		rows = append(rows, hashRow(tagUser(row[0].(string)), text))
		return nil
	})
	return rows, err
}

// hashImpressions hashes the table impressions. Each label has a hash of its own, since a log may
// add one later. A feature does not count in the rows from before its column was added.
func (db *database) hashImpressions(ctx context.Context, t *shownTable) (rows []rowHash, err error) {
	const firstFeature = 7
	columns := "u, l, t, i, s, r, c"
	var shown []feature
	for _, f := range t.features {
		if f.isShown {
			if !f.isFixed {
				f.afterMS = t.oldLastMS
			}
			columns, shown = columns+", "+f.as, append(shown, f)
		}
	}
	var text []byte
	err = db.QueryValues(ctx, "SELECT "+columns+" FROM impressions", func(row []driver.Value) error {
		user := tagUser(row[0].(string))
		text = appendValues(text[:0], row[2:firstFeature]...)
		for labels := row[1].(int32); labels != 0; labels &= labels - 1 {
			rows = append(rows, hashRow(user, appendValues(text, int64(labels&-labels))))
		}
		for i, f := range shown {
			if value := row[firstFeature+i]; value != nil && value != "" && row[2].(int64) > f.afterMS {
				text = appendValues(text, f.as, value)
			}
		}
		rows = append(rows, hashRow(user, text))
		return nil
	})
	return rows, err
}

func hashRow(user uint32, text []byte) rowHash {
	return rowHash(user)<<32 | xxhash.Sum64(text)&math.MaxUint32
}

// appendValues appends some values of a row. Stored hashes depend on this encoding.
func appendValues(text []byte, values ...driver.Value) []byte {
	for _, value := range values {
		switch v := value.(type) {
		case string:
			text = append(text, spelling.Canonical(v)...)
		case int64:
			text = binary.BigEndian.AppendUint64(text, uint64(v))
		case float32:
			text = binary.BigEndian.AppendUint32(text, math.Float32bits(v))
		}
		text = append(text, 0)
	}
	return text
}
