package dataset

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/parquet-go/parquet-go"

	"github.com/ringleader-dev/ringleader/dataset/internal/table"
)

// maxProblems limits the lists of errors in a data set.
const maxProblems = 100

// readSequences fetches, verifies and decodes a file of sequences. It goes on after a problem of a
// single user. After other problems, the rest of the file cannot be decoded.
func readSequences(ctx context.Context, src Source, f File, m *Meta) (s *sequences, problems []error) {
	t, err := fetchTable(ctx, src, f)
	if err != nil {
		return nil, []error{err}
	}
	s = &sequences{idOffset: []int64{0}}
	if err := s.readUsers(ctx, t, m); err != nil {
		return nil, []error{err}
	}
	if n := min(f.Actions, maxReserved/16); n > 0 { // 0 before the file is described
		s.time, s.item, s.action = make([]int64, 0, n), make([]int32, 0, n), make([]int32, 0, n)
	}
	columns := s.actionColumns(m)
	starts := make([]table.RowStarts, len(columns))
	for i, c := range columns {
		if starts[i], err = t.ReadColumn(ctx, s.withUserInErrors(c)); err != nil {
			return nil, []error{err}
		}
	}
	s.offset = starts[0]
	last := ""
	for u := 0; u < len(s.hash) && len(problems) < maxProblems; u++ {
		id := s.userID(u)
		// After lists of different lengths, values would belong to the wrong user.
		if err := checkLengths(columns, starts, u, id); err != nil {
			return nil, append(problems, fmt.Errorf("%s: %w", f.Name, err))
		}
		if err := s.checkUser(u, id, last, m); err != nil {
			problems = append(problems, fmt.Errorf("%s: %w", f.Name, err))
		}
		last = id
	}
	return s, problems
}

// readUsers reads the ids of the users.
func (s *sequences) readUsers(ctx context.Context, t *table.Table, m *Meta) error {
	users, err := t.ReadColumn(ctx, table.Column{Name: "user", Kinds: table.Text, Put: func(_ int, v *parquet.Value) error {
		s.id = append(s.id, v.ByteArray()...)
		s.idOffset, s.hash = append(s.idOffset, int64(len(s.id))), append(s.hash, m.HashUser(string(v.ByteArray())))
		return nil
	}})
	if err != nil {
		return err
	}
	for row := range users.Rows() {
		if users.Length(row) == 0 {
			return fmt.Errorf("%s: column %q: row %d has no user", t.Name, "user", row)
		}
	}
	return nil
}

// actionColumns returns the lists that have a value for each action. The first one has the times.
func (s *sequences) actionColumns(m *Meta) []table.Column {
	columns := []table.Column{
		table.ListOf("time_ms", table.Int64, table.PutInt64(&s.time)),
		table.ListOf("item", table.Index, table.PutIndex(&s.item, m.Items, "items")),
		table.ListOf("action", table.Index, table.PutIndex(&s.action, len(m.Types), "action types")),
	}
	if n := len(m.Surfaces); n > 0 {
		columns = append(columns, table.ListOf("surface", table.Index, table.PutIndex(&s.surface, n, "surfaces")))
	}
	if m.Durations {
		columns = append(columns, table.ListOf("duration", table.Float, s.putDuration))
	}
	return columns
}

// withUserInErrors returns the column with a function whose errors name the user of the row.
func (s *sequences) withUserInErrors(c table.Column) table.Column {
	put := c.Put
	c.Put = func(row int, v *parquet.Value) error {
		err := put(row, v)
		if err != nil && row < len(s.hash) {
			return fmt.Errorf("user %q: %w", s.userID(row), err)
		}
		return err
	}
	return c
}

func (s *sequences) putDuration(_ int, v *parquet.Value) error {
	x := v.Double()
	if v.Kind() == parquet.Float {
		x = float64(v.Float())
	}
	if !(x >= 0 && x <= math.MaxFloat32) {
		return fmt.Errorf("value %g: want seconds, finite and not negative", x)
	}
	s.duration = append(s.duration, float32(x))
	return nil
}

// checkLengths checks that all lists of user u are as long as the list of times.
func checkLengths(columns []table.Column, starts []table.RowStarts, u int, id string) error {
	times := starts[0].Length(u)
	for i, c := range columns {
		switch n := starts[i].Length(u); {
		case n == times:
		case times == 0:
			return fmt.Errorf("user %q without time: time_ms is empty, %s has %d values", id, c.Name, n)
		default:
			return fmt.Errorf("user %q: time_ms has %d values, %s has %d", id, times, c.Name, n)
		}
	}
	return nil
}

// checkUser checks the id, the order and the times of user u. last is the id of the user before.
func (s *sequences) checkUser(u int, id, last string, m *Meta) error {
	times := s.time[s.offset[u]:s.offset[u+1]]
	if id == "" {
		return errors.New("a user's id is empty")
	}
	if u > 0 {
		if err := checkOrder(last, id, s.hash[u-1], s.hash[u]); err != nil {
			return err
		}
	}
	if len(times) == 0 && !m.isRankers {
		return fmt.Errorf("user %q has no actions", id)
	}
	for i, t := range times {
		switch {
		case i > 0 && t < times[i-1]:
			return fmt.Errorf("user %q: time_ms %d follows %d: want times in ascending order", id, t, times[i-1])
		case t > maxTime || t < minTime:
			return fmt.Errorf("user %q: time_ms %d: want unix milliseconds of the years 1 to 9999", id, t)
		}
	}
	return nil
}

// checkOrder checks that a user may follow another one.
func checkOrder(last, id string, lastHash, hash uint64) error {
	if id == last {
		return fmt.Errorf("user %q has two rows: want one row a user", id)
	}
	if hash < lastHash || hash == lastHash && id < last {
		return fmt.Errorf("user %q follows %q: want users in the order of the MD5 of their ids", id, last)
	}
	return nil
}
