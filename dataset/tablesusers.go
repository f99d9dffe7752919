package dataset

import (
	"cmp"
	"errors"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// userCursor walks over users that are in the order of CompareUsers.
type userCursor struct {
	next, end int
	idOf      func(user int) string
	id        string // of next
	hash      uint64
}

func newUserCursor(from, to int, idOf func(int) string) *userCursor {
	c := &userCursor{next: from - 1, end: to, idOf: idOf}
	c.advance()
	return c
}

func (c *userCursor) advance() {
	if c.next++; c.next < c.end {
		c.id = c.idOf(c.next)
		c.hash = HashID(c.id)
	}
}

// isBefore tells whether the cursor has a next user who comes before the other cursor's. The other
// one may be nil.
func (c *userCursor) isBefore(other *userCursor) bool {
	return c.next < c.end && (other == nil || cmp.Or(cmp.Compare(c.hash, other.hash), strings.Compare(c.id, other.id)) < 0)
}

// takeUser moves on and returns the user's number if the next user has this id.
func (c *userCursor) takeUser(id string) (user int, found bool) {
	if c.next >= c.end || c.id != id {
		return 0, false
	}
	user = c.next
	c.advance()
	return user, true
}

// mergedUsers is the state of a TablesWriter's pass over the users. A user may have actions in the
// data set, late actions, and a row in the old tables. All three come in the same order of users.
type mergedUsers struct {
	users, lateUsers *userCursor
	oldUsers         []*userCursor
	writers          [2]*Writer // of the users' sequences, and of the visitors'
	written          [2]int

	// These have the ranker's number of each item, type or surface of the late actions. -1: none.
	lateItems, lateTypes, lateSurfaces []int32
}

// TableUser is a user who may get a row in the tables.
type TableUser struct {
	Sequence     // with the late actions; it may be empty
	Old      int // the number in the old tables, or -1
	isInData bool
}

func (w *TablesWriter) beginUsers() error {
	w.mergedUsers = mergedUsers{
		users:        newUserCursor(0, w.meta.Users, func(u int) string { return w.data.User(u).ID }),
		lateUsers:    newUserCursor(0, len(w.late.Users), func(u int) string { return w.late.Users[u].ID }),
		lateItems:    w.items.findAll(listIDs(w.late.Items)),
		lateTypes:    findNames(w.late.Types, w.meta.Types),
		lateSurfaces: findNames(w.late.Surfaces, w.meta.Surfaces),
	}
	if w.old != nil {
		for _, r := range w.old.meta.ListUserRanges() {
			w.oldUsers = append(w.oldUsers, newUserCursor(r.From, r.To, func(u int) string { return w.old.User(u).ID }))
		}
	}
	format := w.meta
	format.isRankers = true
	for i, folder := range []string{tablesDir, path.Join(tablesDir, visitorsDir)} {
		dir := filepath.Join(w.dir, folder)
		if err := os.MkdirAll(filepath.Join(dir, SequencesDir), 0o777); err != nil {
			return err
		}
		w.writers[i] = &Writer{dir: dir, meta: format, partActions: max(minPartActions, format.Actions/maxParts+1)}
		w.writers[i].Trust(0)
	}
	return nil
}

// findNames returns the index of each name in a vocabulary, or -1.
func findNames(names, vocabulary []string) (numbers []int32) {
	for _, name := range names {
		numbers = append(numbers, int32(slices.Index(vocabulary, name)))
	}
	return numbers
}

// PeekUser returns the first id that the data set, its late actions or the old tables have, and
// that TakeUser has not taken yet.
func (w *TablesWriter) PeekUser() (id string, found bool) {
	var first *userCursor
	for _, cursors := range [][]*userCursor{{w.users, w.lateUsers}, w.oldUsers} {
		for _, c := range cursors {
			if c.isBefore(first) {
				first = c
			}
		}
	}
	if first == nil {
		return "", false
	}
	return first.id, true
}

// TakeUser returns what is known of a user. The id must not come after the result of PeekUser.
func (w *TablesWriter) TakeUser(id string) TableUser {
	u := TableUser{Sequence: Sequence{ID: id}, Old: -1}
	if user, found := w.users.takeUser(id); found {
		u.Sequence, u.isInData = w.data.User(user), true
	}
	if user, found := w.lateUsers.takeUser(id); found {
		u.Sequence = w.addLateActions(u.Sequence, &w.late.Users[user])
	}
	for _, c := range w.oldUsers {
		if user, found := c.takeUser(id); found {
			u.Old = user
		}
	}
	return u
}

// addLateActions returns a user's actions together with the late ones.
func (w *TablesWriter) addLateActions(q Sequence, late *Sequence) Sequence {
	all := q.Slice(0, len(q.Item))
	for i := range late.Item {
		one := late.Slice(i, i+1)
		one.Item = []int32{w.lateItems[one.Item[0]]}
		one.Action = []int32{w.lateTypes[one.Action[0]]}
		if one.Surface != nil {
			one.Surface = []int32{w.lateSurfaces[one.Surface[0]]}
		}
		if one.Action[0] < 0 || one.Surface != nil && one.Surface[0] < 0 {
			w.UnreadActions++
			continue
		}
		all.appendActions(one)
	}
	order := make([]int, len(all.Item))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int {
		return cmp.Or(cmp.Compare(all.TimeMS[a], all.TimeMS[b]), cmp.Compare(all.Item[a], all.Item[b]))
	})
	sorted := Sequence{ID: q.ID}
	for _, i := range order {
		sorted.appendActions(all.Slice(i, i+1))
	}
	return sorted
}

// appendActions appends the actions of another sequence with the same columns.
func (q *Sequence) appendActions(more Sequence) {
	q.Item = append(q.Item, more.Item...)
	q.TimeMS = append(q.TimeMS, more.TimeMS...)
	q.Action = append(q.Action, more.Action...)
	q.Surface = append(q.Surface, more.Surface...)
	q.Duration = append(q.Duration, more.Duration...)
}

// WriteUser appends the user who was taken last, and returns the user's number. It must be called
// for every user with an action.
func (w *TablesWriter) WriteUser(u *TableUser) (number int, _ error) {
	group := 0
	if !u.isInData {
		group, number = 1, w.meta.Users
		if w.meta.HoldsOut(u.ID) {
			w.tables.HeldoutVisitors++
		}
	}
	if n := len(u.TimeMS); n > 0 {
		w.tables.LastMS = max(w.tables.LastMS, u.TimeMS[n-1])
	}
	for i := range u.Item[:u.Past(min(w.StartMS, w.meta.CutMS)+1)] {
		if w.meta.Positive[u.Action[i]] {
			w.items.chosen.Add(u.Item[i])
		}
	}
	number += w.written[group]
	w.written[group]++
	return number, w.writers[group].User(u.Sequence)
}

// endUsers completes the files of sequences, and lists them. It may be called twice.
func (w *TablesWriter) endUsers() (err error) {
	w.tables.Visitors = w.written[1]
	for i, writer := range w.writers {
		if writer == nil {
			continue
		}
		w.writers[i] = nil
		err = errors.Join(err, writer.Abort())
		for _, f := range writer.tally.found.Files {
			f.Name = path.Join([]string{"", visitorsDir}[i], f.Name)
			w.tables.Files = append(w.tables.Files, f)
			w.tables.Actions += f.Actions
		}
	}
	return err
}
