package impressions

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/ringleader-dev/ringleader/dataset"
)

// Log reads the impressions of an open data set. Several goroutines may call its methods, except
// for Close.
type Log struct {
	data    *dataset.Dataset // the ranker's tables
	meta    dataset.Meta     // of data
	ranking *dataset.Ranking
	columns columns
	form    form
	items   func() itemNumbers

	mu    sync.Mutex
	parts map[string]*part // the loaded ones, by the name of the file
}

// form is the way in which a version of data sets stores impressions.
type form interface {
	// loadRequests returns the requests of some loaded users from fromMS to before untilMS. Each
	// user's requests are in the order of time.
	loadRequests(ctx context.Context, users dataset.UserRange, fromMS, untilMS int64) ([]Request, error)
	// loadVectors returns the vector of each request of a part, for one representation of users.
	loadVectors(ctx context.Context, p *part, v dataset.UserVector) (func(request int32) []float32, error)
	// countItems fills in the counts of all items, and the time up to which they are complete.
	countItems(ctx context.Context, c *ItemCounts) error
	// countUsers adds the impressions of some loaded users to their timelines.
	countUsers(ctx context.Context, users dataset.UserRange, shown *timelines) error
	// readItemFeatures returns a row for each item, with a value in the columns of the catalogue.
	readItemFeatures(ctx context.Context) (features, error)
}

// Open returns the log of a data set with ranking requests. It reads the texts of the items, and no
// impression. Close it before the data set.
func Open(ctx context.Context, d *dataset.Dataset) (*Log, error) {
	d = d.ForRanker()
	l := &Log{data: d, meta: d.Meta(), parts: map[string]*part{}}
	if l.ranking = l.meta.Ranking; l.ranking == nil {
		return nil, fmt.Errorf("data set %s has no ranking requests: import it with --requests", l.meta.Name)
	}
	if err := d.LoadTexts(ctx); err != nil {
		return nil, l.nameData(err)
	}
	l.columns = countColumns(l.ranking)
	l.items = sync.OnceValue(func() itemNumbers { return newItemNumbers(listItems(d)) })
	if l.form = (days{l}); l.ranking.Archive == nil {
		l.form = former{l}
	}
	return l, nil
}

func (l *Log) nameData(err error) error {
	if err != nil {
		return fmt.Errorf("read the impressions of %s: %w", l.data.Source().URL(), err)
	}
	return nil
}

// Data returns the ranker's tables, by which the log numbers users and items.
func (l *Log) Data() *dataset.Dataset { return l.data }

// Ranking describes the impressions.
func (l *Log) Ranking() *dataset.Ranking { return l.ranking }

// Group has requests of neighbouring users, in the order of (user, time).
type Group struct {
	Users    dataset.UserRange
	Requests []Request
}

// LoadRequests loads some users, and their requests from fromMS to before untilMS. These times must
// be within the ranker's window.
func (l *Log) LoadRequests(ctx context.Context, users dataset.UserRange, fromMS, untilMS int64) (g Group, err error) {
	if g.Users = users; users.From >= users.To {
		return g, nil
	}
	if err := l.data.Load(ctx, users.From, users.To); err != nil {
		return g, err
	}
	g.Requests, err = l.form.loadRequests(ctx, users, fromMS, untilMS)
	slices.SortStableFunc(g.Requests, func(a, b Request) int { return cmp.Compare(a.User, b.User) })
	return g, l.nameData(err)
}

// loadPart returns a part that is loaded already, or else the result of load.
func (l *Log) loadPart(name string, load func() (*part, error)) (*part, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if p := l.parts[name]; p != nil {
		return p, nil
	}
	p, err := load()
	if err == nil {
		l.parts[name] = p
	}
	return p, err
}

// unloadParts frees all parts but some.
func (l *Log) unloadParts(keep map[*part]bool) (err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for name, p := range l.parts {
		if !keep[p] {
			err = errors.Join(err, p.close())
			delete(l.parts, name)
		}
	}
	return err
}

// Close frees the loaded requests.
func (l *Log) Close() error { return l.unloadParts(nil) }

// SampleUsers returns the first users of each range of the tables: about most in all, or everybody.
// Their order is random, and each range gives the same share, because visitors click far less.
// Without heldout, each range begins behind the held-out users.
func (l *Log) SampleUsers(most int, heldout bool) []dataset.UserRange {
	ranges := l.meta.ListUserRanges()
	for i := range ranges {
		r := &ranges[i]
		if !heldout {
			r.From = r.Training
		}
		if most < l.meta.Users {
			r.To = r.From + ((r.To-r.From)*most+l.meta.Users-1)/l.meta.Users
		}
	}
	return ranges
}
