package curves

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
)

// minLimit is the number of points up to which no curve is thinned.
const minLimit = 4096

// joiner makes curves from the events of files, the oldest file first. Later events replace earlier
// ones of the same step.
//
// The first file of a run ends the curves of the runs before it. No file ends another one of the
// same run, because a run repeats a step with the same result. So the order in which a run's files
// arrive does not matter: a worker that was suspended may store its last steps days later.
type joiner struct {
	limit int // of the points of a curve; 0: none

	curves map[string]*Series
	widths map[string]ringleader.Step // by thinned curve: see Series.thinParts
	run    int                        // of the last file that has recorded one
	nonces map[string]bool            // of all files so far
}

func (j *joiner) readRun(ctx context.Context, store checkpoints.Store, run int, began time.Time) ([]Series, error) {
	damage, err := readOwnFiles(ctx, []StoredRun{{store, run}}, began, func() func([]event) {
		*j = joiner{limit: j.limit}
		return j.addFile
	})
	if err != nil {
		return nil, err
	}
	return j.listCurves(), damage
}

func (j *joiner) addFile(events []event) {
	if len(events) == 0 {
		return
	}
	if j.curves == nil {
		j.curves = map[string]*Series{}
		j.widths = map[string]ringleader.Step{}
		j.nonces = map[string]bool{}
	}
	by := events[0].writer
	for _, e := range events {
		if e.start && j.beginsRun(by, e.step) {
			for _, s := range j.curves {
				s.cutFrom(e.step)
			}
		}
		for _, v := range e.values {
			j.addValue(e, v)
		}
	}
	j.run = cmp.Or(by.run, j.run)
	j.nonces[by.nonce] = true
}

// beginsRun reports whether a file that starts at a step is the first of its run. Versions before
// 0.13 put a start into every file, and recorded no nonce.
func (j *joiner) beginsRun(by writer, start ringleader.Step) bool {
	switch {
	case by.run == 0 || by.run != j.run:
		return true
	case by.nonce == "":
		return start == 1
	}
	return !j.nonces[by.nonce]
}

func (j *joiner) addValue(e event, v Value) {
	s := j.curves[v.Name]
	if s == nil {
		s = &Series{Name: v.Name}
		j.curves[v.Name] = s
	}
	s.addPoint(e.step, e.time, v.Value)
	if j.limit == 0 || len(s.Steps) < 2*j.limit {
		return
	}
	width := max(j.widths[v.Name], 1)
	for s.thinParts(width); len(s.Steps) > j.limit && width < 1<<62; s.thinParts(width) {
		width *= 2
	}
	j.widths[v.Name] = width
}

// listCurves returns the curves, sorted by name.
func (j *joiner) listCurves() []Series {
	list := make([]Series, 0, len(j.curves))
	for name, s := range j.curves {
		if width := j.widths[name]; width > 0 {
			s.thinParts(width) // its end must not have more points than the rest
		}
		if len(s.Steps) > 0 {
			list = append(list, *s)
		}
	}
	slices.SortFunc(list, func(a, b Series) int { return cmp.Compare(a.Name, b.Name) })
	return list
}

// thinParts keeps the first and the last point, and the lowest and the highest of every width
// steps. The parts do not move as the curve grows, so repeating it thins all parts alike.
func (s *Series) thinParts(width ringleader.Step) {
	n, last := 0, len(s.Steps)-1
	for from, to := 0, 0; from <= last; from = to {
		low, high := from, from
		for ; to <= last && s.Steps[to]/width == s.Steps[from]/width; to++ {
			if s.Values[to] < s.Values[low] {
				low = to
			}
			if s.Values[to] >= s.Values[high] {
				high = to
			}
		}
		for i := from; i < to; i++ {
			if i == 0 || i == last || i == low || i == high {
				s.Steps[n], s.Times[n], s.Values[n] = s.Steps[i], s.Times[i], s.Values[i]
				n++
			}
		}
	}
	s.Steps, s.Times, s.Values = s.Steps[:n], s.Times[:n], s.Values[:n]
}
