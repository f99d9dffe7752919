package importer

import (
	"cmp"
	"maps"
	"slices"

	"github.com/ringleader-dev/ringleader/dataset"
)

// action is one row of a log, with the names of its type and surface.
type action struct {
	user          string
	timeMS        int64
	item          int32
	kind, surface string
	duration      float32
}

// pool collects logs in one numbering of items, which begins with the catalogue of a data set.
type pool struct {
	items   []dataset.Item
	number  map[string]int32
	actions []action
	listed  map[string]bool // ids of items that need no action to enter the catalogue
	changed bool            // an item of the catalogue has another text or interest
}

func newPool(catalogue []dataset.Item) *pool {
	p := &pool{items: catalogue, number: make(map[string]int32, len(catalogue))}
	for i, x := range catalogue {
		p.number[x.ID] = int32(i)
	}
	return p
}

// addLog adds the items and actions of a log. Its texts fill in empty ones, and with replace they
// also replace others.
func (p *pool) addLog(log *dataset.Log, replace bool) {
	numbers := make([]int32, len(log.Items))
	for i, x := range log.Items {
		numbers[i] = p.addItem(x, replace)
	}
	for _, s := range log.Users {
		for i, t := range s.TimeMS {
			a := action{user: s.ID, timeMS: t, item: numbers[s.Item[i]], kind: log.Types[s.Action[i]]}
			if s.Surface != nil {
				a.surface = log.Surfaces[s.Surface[i]]
			}
			if s.Duration != nil {
				a.duration = s.Duration[i]
			}
			p.actions = append(p.actions, a)
		}
	}
}

func (p *pool) addItem(x dataset.Item, replace bool) int32 {
	n, known := p.number[x.ID]
	if !known {
		n = int32(len(p.items))
		p.items, p.number[x.ID] = append(p.items, x), n
		return n
	}
	have := &p.items[n]
	for _, f := range []struct {
		to   *string
		text string
	}{{&have.Text, x.Text}, {&have.Interest, x.Interest}} {
		if f.text != "" && f.text != *f.to && (replace || *f.to == "") {
			*f.to, p.changed = f.text, true
		}
	}
	if x.Vector != nil {
		have.Vector = x.Vector
	}
	return n
}

// split divides the pool. The first known items stay in the catalogue, and others follow them in
// the order of their ids if at least minUsers users chose them, as in an import. Being listed
// counts like the choice of a first user. The other items are late, unless they have no action.
func (p *pool) split(known, minUsers int, positive []string) (catalogue, late *pool) {
	type choice struct {
		item int32
		user string
	}
	users, used, seen := make([]int, len(p.items)), make([]bool, len(p.items)), map[choice]bool{}
	for _, a := range p.actions {
		used[a.item] = true
		c := choice{a.item, a.user}
		if int(a.item) >= known && slices.Contains(positive, a.kind) && !seen[c] {
			seen[c] = true
			users[a.item]++
		}
	}
	catalogue, late = newPool(p.items[:known:known]), newPool(nil)
	added := slices.SortedFunc(slices.Values(p.items[known:]), func(a, b dataset.Item) int { return cmp.Compare(a.ID, b.ID) })
	for _, x := range added {
		if n := p.number[x.ID]; users[n] >= minUsers || minUsers == 1 && p.listed[x.ID] {
			catalogue.addItem(x, false)
		} else if used[n] {
			late.addItem(x, false)
		}
	}
	for _, a := range p.actions {
		to, id := catalogue, p.items[a.item].ID
		if _, ok := to.number[id]; !ok {
			to = late
		}
		a.item = to.number[id]
		to.actions = append(to.actions, a)
	}
	return catalogue, late
}

// toLog returns the pool as a log with one sequence for each user, in no order of users. The
// vocabularies of m keep their numbers, and new names follow in alphabetical order. m also tells
// which columns there are.
func (p *pool) toLog(m *dataset.Meta, types, surfaces []string) *dataset.Log {
	log := &dataset.Log{Items: p.items}
	var typeOf, surfaceOf map[string]int32
	log.Types, typeOf = p.extendVocabulary(types, func(a *action) string { return a.kind })
	if len(m.Surfaces) > 0 {
		log.Surfaces, surfaceOf = p.extendVocabulary(surfaces, func(a *action) string { return a.surface })
	}
	rows := map[string][]row{}
	for _, a := range p.actions {
		rows[a.user] = append(rows[a.user], row{a.timeMS, a.item, typeOf[a.kind], surfaceOf[a.surface], a.duration})
	}
	for user, list := range rows {
		log.Users = append(log.Users, sortRows(user, list, m))
	}
	return log
}

func (p *pool) extendVocabulary(names []string, nameOf func(*action) string) ([]string, map[string]int32) {
	found := map[string]bool{}
	for i := range p.actions {
		found[nameOf(&p.actions[i])] = true
	}
	for _, name := range names {
		delete(found, name)
	}
	names = slices.Concat(names, slices.Sorted(maps.Keys(found)))
	number := make(map[string]int32, len(names))
	for i, name := range names {
		number[name] = int32(i)
	}
	return names, number
}

// row is an action of a known user, in the numbers of a data set.
type row struct {
	timeMS              int64
	item, kind, surface int32
	duration            float32
}

// appendRows appends the actions of a sequence.
func appendRows(rows []row, s *dataset.Sequence) []row {
	for i, t := range s.TimeMS {
		r := row{timeMS: t, item: s.Item[i], kind: s.Action[i]}
		if s.Surface != nil {
			r.surface = s.Surface[i]
		}
		if s.Duration != nil {
			r.duration = s.Duration[i]
		}
		rows = append(rows, r)
	}
	return rows
}

// sortRows returns the sequence of a user, in the order of an import and without repeated rows.
func sortRows(user string, rows []row, m *dataset.Meta) dataset.Sequence {
	slices.SortFunc(rows, func(a, b row) int {
		if a.timeMS != b.timeMS {
			return cmp.Compare(a.timeMS, b.timeMS)
		}
		return cmp.Or(cmp.Compare(a.item, b.item), cmp.Compare(a.kind, b.kind), cmp.Compare(a.surface, b.surface),
			cmp.Compare(a.duration, b.duration))
	})
	s := dataset.Sequence{ID: user}
	for _, r := range slices.Compact(rows) {
		s.TimeMS, s.Item, s.Action = append(s.TimeMS, r.timeMS), append(s.Item, r.item), append(s.Action, r.kind)
		if len(m.Surfaces) > 0 {
			s.Surface = append(s.Surface, r.surface)
		}
		if m.Durations {
			s.Duration = append(s.Duration, r.duration)
		}
	}
	return s
}
