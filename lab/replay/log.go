package replay

import (
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/importer"
)

// history makes the data set of each day, with the commands of the daily loop, from the actions of
// a data set that has them all.
type history struct {
	all *dataset.Dataset
	dir string
}

// openHistory copies a data set to dir, with its late items, and loads it.
func openHistory(ctx context.Context, data *dataset.Dataset, dir string) (*history, error) {
	whole := filepath.Join(dir, "all")
	if _, err := importer.WriteWhole(ctx, data, whole, data.Meta().CutMS); err != nil {
		return nil, err
	}
	all, err := dataset.OpenAll(ctx, dataset.Dir(whole), filepath.Join(dir, "all", "cache"))
	return &history{all, dir}, err
}

func (h *history) close() error {
	return errors.Join(h.all.Close(), os.RemoveAll(filepath.Join(h.dir, "all")))
}

// day is the data set at the end of a day.
type day struct {
	*dataset.Dataset
	dir string
}

func openDay(ctx context.Context, dir string) (*day, error) {
	d, err := dataset.OpenAll(ctx, dataset.Dir(dir), filepath.Join(dir, "cache"))
	return &day{d, dir}, err
}

// remove closes the data set and deletes it.
func (d *day) remove() error { return errors.Join(d.Close(), os.RemoveAll(d.dir)) }

// importUntil imports the actions before a time.
func (h *history) importUntil(ctx context.Context, untilMS int64) (*day, error) {
	m := h.all.Meta()
	o := importer.Options{
		Out: h.dayDir(untilMS), Action: "action", TimeFormat: "ms", Cut: importer.CutAtEnd, Holdout: m.Holdout,
		EvalDays: m.EvalDays, AllowFuture: true, CSV: `quote='"', escape='"'`,
		Items: filepath.Join(h.dir, "items.csv"), ItemText: []string{"text"}, Interest: "interest",
	}
	if m.Durations {
		o.Duration = "duration"
	}
	if len(m.Surfaces) > 0 {
		o.Surface = "surface"
	}
	for i, t := range m.Types {
		if m.Positive[i] {
			o.Positive = append(o.Positive, t)
		}
	}
	err := writeCSV(o.Items, func(write func(...string)) {
		write("item", "text", "interest")
		for i := range m.Items {
			write(h.all.Item(i))
		}
	})
	if err != nil {
		return nil, err
	}
	if o.Sources, err = h.writeActions(m.FirstMS, untilMS); err != nil {
		return nil, err
	}
	if _, err := importer.Import(ctx, o); err != nil {
		return nil, err
	}
	return openDay(ctx, o.Out)
}

// addDay adds the actions of the day that ends at untilMS. It returns nil if there are none.
func (h *history) addDay(ctx context.Context, before *day, untilMS int64) (*day, error) {
	sources, err := h.writeActions(untilMS-dayMS, untilMS)
	if err != nil || sources == nil {
		return nil, err
	}
	o := importer.AddOptions{Options: importer.Options{Sources: sources, Out: h.dayDir(untilMS)}}
	o.RetireItems, err = h.writeRetired(untilMS)
	if err != nil {
		return nil, err
	}
	if _, err := importer.Add(ctx, dataset.Dir(before.dir), o); err != nil {
		return nil, err
	}
	return openDay(ctx, o.Out)
}

// writeRetired lists the items that were retired before a time, and returns the file's name.
func (h *history) writeRetired(untilMS int64) (string, error) {
	path := filepath.Join(h.dir, "retired.csv")
	return path, writeCSV(path, func(write func(...string)) {
		for _, item := range h.all.RetiredItems() {
			if sinceMS, _ := h.all.RetiredMS(item); sinceMS < untilMS {
				id, _, _ := h.all.Item(int(item))
				write(id)
			}
		}
	})
}

func (h *history) dayDir(untilMS int64) string {
	return filepath.Join(h.dir, "data-"+formatDay(untilMS-1))
}

// writeActions writes the actions from fromMS to before untilMS as a log, and returns its name. It
// returns nil if there are none.
func (h *history) writeActions(fromMS, untilMS int64) (sources []string, err error) {
	m, path := h.all.Meta(), filepath.Join(h.dir, "log.csv")
	err = writeCSV(path, func(write func(...string)) {
		write("user", "time", "item", "action", "surface", "duration")
		for u := range m.Users {
			q := h.all.User(u)
			for i := q.Past(fromMS); i < len(q.TimeMS) && q.TimeMS[i] < untilMS; i++ {
				var surface, duration string
				if q.Surface != nil {
					surface = m.Surfaces[q.Surface[i]]
				}
				if q.Duration != nil {
					duration = fmt.Sprint(q.Duration[i])
				}
				item, _, _ := h.all.Item(int(q.Item[i]))
				write(q.ID, strconv.FormatInt(q.TimeMS[i], 10), item, m.Types[q.Action[i]], surface, duration)
				sources = append(sources[:0], path)
			}
		}
	})
	return sources, err
}

func writeCSV(path string, rows func(write func(...string))) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	w := csv.NewWriter(f)
	rows(func(row ...string) { _ = w.Write(row) }) // Error returns the first failure
	w.Flush()
	return errors.Join(w.Error(), f.Close())
}
