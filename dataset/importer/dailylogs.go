package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"
)

// addedLogs records which daily logs a data set has. It travels with the data set, so it stays true
// when that is renamed, extended by hand, or replaced by an older one.
type addedLogs struct {
	From  string           `json:"from"`  // the logs of earlier days count as added
	Sizes map[string]int64 `json:"sizes"` // by name; a log whose size changes is read again
}

// logHashes has the hashes of the added logs by name, so that a corrected log of the same size is
// read again too. A file's time would not do, since copying changes it. Logs that an earlier
// version has added are compared by size once, and then get their hashes.
type logHashes struct {
	Actions     map[string]string `json:"actions,omitempty"`
	Impressions map[string]string `json:"impressions,omitempty"`
}

// dailyLog is a log that an addition reads: to add its rows, or only to hash them.
type dailyLog struct {
	path      string
	isAdded   bool // it is new, or has changed
	isChanged bool // the data set has rows of an earlier form
}

// listAdded returns the paths of the logs whose rows are added.
func listAdded(logs []dailyLog) (paths []string) {
	for _, log := range logs {
		if log.isAdded {
			paths = append(paths, log.path)
		}
	}
	return paths
}

// catchUpDays is how far back an addition hashes the rows of logs that were added without hashes.
// Reading years of logs would hold up a night, and corrections seldom come that late.
const catchUpDays = 31

// checkDailyLogs also sets o.untilMS, and replaces a time in o.Until by its date.
func (o *AddOptions) checkDailyLogs() error {
	if day, err := time.Parse(time.DateOnly, o.Until); err == nil {
		o.untilMS = day.UnixMilli() + dayMS
	} else if o.Served != nil {
		if o.untilMS, err = ParseTime(o.Until); err != nil {
			return fmt.Errorf("until %w", err)
		}
		o.Until = formatDay(o.untilMS - 1)
	}
	if _, err := time.Parse(time.DateOnly, o.FirstDay); o.FirstDay != "" && (err != nil || o.FirstDay > o.Until) {
		return fmt.Errorf("first-day %q: expected a date such as 2025-04-21, with the option daily-logs, and not after until", o.FirstDay)
	}
	switch _, isDay := findDay(o.Until); {
	case o.DailyLogs+o.DailyRequests == "" && o.Until == "":
		return nil
	case o.DailyLogs+o.DailyRequests == "" && o.Served == nil:
		return fmt.Errorf("until %q: expected it only with the option daily-logs, daily-requests or served", o.Until)
	case !isDay || len(o.Until) != len(time.DateOnly):
		return fmt.Errorf("until %q: expected the last day to add, such as 2025-04-21", o.Until)
	}
	return nil
}

// findDay returns the date with which a name begins.
func findDay(name string) (day string, found bool) {
	day = name[:min(len(name), len(time.DateOnly))]
	_, err := time.Parse(time.DateOnly, day)
	return day, err == nil
}

// beginRecord sets the first day of the data set's record of logs. If the actions have to tell that
// day, it also returns on which days there are any.
func (a *addition) beginRecord(ctx context.Context, g *growth) (activity, error) {
	isNew := g.logs == nil || g.logs.Sizes == nil
	if isNew {
		g.logs = &addedLogs{Sizes: map[string]int64{}}
	}
	if a.FirstDay != "" || !isNew {
		g.logs.From = cmp.Or(a.FirstDay, g.logs.From)
		return nil, nil
	}
	last, imported, err := g.findLastDay(ctx)
	g.logs.From = formatDayNumber(last)
	g.say("first day", "%s, on which the data set ends; --first-day sets a different one", g.logs.From)
	return imported, err
}

// chooseDailyLogs returns the logs that the data set lacks, and adds them to its record.
func (a *addition) chooseDailyLogs(ctx context.Context, g *growth) (logs []dailyLog, _ error) {
	imported, err := a.beginRecord(ctx, g)
	if err != nil {
		return nil, err
	}
	return a.chooseFromFolder(ctx, g, a.DailyLogs, g.logs, imported)
}

// shownLogsName is the record of the logs of impressions, below dataset.GrowthDir.
const shownLogsName = "daily-requests.json"

// chooseDailyRequests does the same for impressions. Their first record begins with the day of the
// last one that the data set has, whose impressions then count once.
func (a *addition) chooseDailyRequests(ctx context.Context, g *growth, lastMS int64) (logs []dailyLog, _ error) {
	if g.shownLogs == nil || g.shownLogs.Sizes == nil {
		g.shownLogs = &addedLogs{From: formatDay(lastMS), Sizes: map[string]int64{}}
	}
	g.shownLogs.From = cmp.Or(a.FirstDay, g.shownLogs.From)
	return a.chooseFromFolder(ctx, g, a.DailyRequests, g.shownLogs, nil)
}

// chooseFromFolder returns the logs of a folder that a record lacks, and adds them to it. imported
// has the days of the data set if the record is new, and may be nil.
func (a *addition) chooseFromFolder(ctx context.Context, g *growth, folder string, record *addedLogs, imported activity) (logs []dailyLog, _ error) {
	entries, err := os.ReadDir(folder)
	if err != nil {
		return nil, fmt.Errorf("%w; expected a folder on this machine", err)
	}
	say, hashes, kind := g.say, g.hashes.Actions, ofActions
	if record == g.shownLogs {
		hashes, kind = g.hashes.Impressions, ofImpressions
		say = func(what, format string, args ...any) { g.say(what, "of impressions: "+format, args...) }
	}
	var names, undated, overlapping []string
	hasLaterDay := false
	usualUsers := imported.findUsual(a.old.CutMS / dayMS)
	cutDay := formatDayNumber(a.old.CutMS / dayMS)
	until, _ := time.Parse(time.DateOnly, a.Until) // checkDailyLogs has refused other texts
	catchUpFrom := formatDay(max(until.UnixMilli()-catchUpDays*dayMS, a.old.FirstMS))
	for _, entry := range entries {
		name := entry.Name()
		day, isDated := findDay(name)
		if !isDated && !isHidden(name) {
			undated = append(undated, name)
		}
		if !isDated || day > a.Until {
			continue
		}
		// The import may have missed a day, except for a few rows from around midnight.
		isGap := imported != nil && day >= cutDay && 10*imported.countUsers(day) < usualUsers
		if day < record.From && !isGap {
			continue
		}
		path := filepath.Join(folder, name)
		size, hash, err := measureSource(ctx, path)
		if _, isAdded := record.Sizes[name]; isAdded && (errors.Is(err, fs.ErrPermission) || errors.Is(err, fs.ErrNotExist)) {
			say("logs", "%s cannot be read any more, and stays as it was added", name)
			continue
		} else if err != nil {
			return nil, err
		}
		hashBefore := cmp.Or(hashes[name], hash)
		hashes[name] = hash
		if before, isAdded := record.Sizes[name]; !isAdded || size != before || hash != hashBefore {
			record.Sizes[name] = size
			logs = append(logs, dailyLog{path: path, isAdded: true, isChanged: before > 0})
			names = append(names, name)
			hasLaterDay = hasLaterDay || day > record.From
			if before == 0 && size > 0 && imported.countUsers(day) > 0 {
				overlapping = append(overlapping, name)
			}
		} else if day >= catchUpFrom && size > 0 && !g.rows.hasLog(kind, name) {
			logs = append(logs, dailyLog{path: path})
		}
	}
	missing := record.listMissingDays(a.Until)
	// The log of a day that is not over may still come.
	if len(missing) > 0 && missing[0] == a.Until && !hasLaterDay && a.untilMS%dayMS == 0 {
		return nil, fmt.Errorf("%s has no new log: expected a name that begins with %s; an empty file is a day without actions", folder, a.Until)
	}
	say("logs", "%d to add: %.500s", len(names), strings.Join(names, " "))
	if len(overlapping) > 0 {
		say("warning", "the data set already has actions on the days of these logs, but perhaps not all: %.500s. "+
			"A row that differs from its imported form counts twice; to begin with a later day, pass --first-day", strings.Join(overlapping, " "))
	}
	if len(missing) > 0 {
		say("missing", "%d days have no log, most recently %s; they are added once their logs arrive", len(missing), missing[0])
	}
	if len(undated) > 0 {
		say("undated", "%d names in the folder of daily logs do not begin with a date and are not read, such as %q", len(undated), undated[0])
	}
	return logs, nil
}

// listMissingDays returns the days after l.From and up to until without a log, the latest first.
func (l *addedLogs) listMissingDays(until string) (missing []string) {
	added := map[string]bool{}
	for name := range l.Sizes {
		day, _ := findDay(name)
		added[day] = true
	}
	first, _ := time.Parse(time.DateOnly, l.From) // both dates have been checked
	last, _ := time.Parse(time.DateOnly, until)
	for date := last; date.After(first); date = date.AddDate(0, 0, -1) {
		if day := date.Format(time.DateOnly); !added[day] {
			missing = append(missing, day)
		}
	}
	return missing
}

// measureSource returns the size and the hash of a file, or of the files that the import reads in a
// folder.
func measureSource(ctx context.Context, source string) (size int64, hash string, _ error) {
	files, err := findFilesOf(source)
	if err != nil {
		return 0, "", err
	}
	digest := xxhash.New()
	for _, path := range files {
		if err := ctx.Err(); err != nil {
			return 0, "", err
		}
		file, err := os.Open(path)
		if err != nil {
			return 0, "", err
		}
		n, err := io.Copy(digest, file)
		if err := cmp.Or(err, file.Close()); err != nil {
			return 0, "", err
		}
		size += n
	}
	return size, fmt.Sprintf("%016x", digest.Sum64()), nil
}
