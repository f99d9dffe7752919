package importer

import (
	"context"
	"database/sql/driver"
	"fmt"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/progress"
)

// The code of an action has the indices of its item, type and surface in one number, in the order
// in which they sort. This saves two joins, and two columns in the sort and in the transfer to Go.
const (
	itemShift = 32
	typeShift = 22 // there are at most 1000 types
)

// sortActions replaces the table actions by three tables. late has the rows on items outside the
// catalogue. users(idx, id, n) has the users with n > 0 actions on items of the catalogue, in the
// order of dataset.CompareUsers. sorted(u, t, code) has these actions, and d if there are
// durations.
func (db *database) sortActions(ctx context.Context, o *Options, m *dataset.Meta) error {
	progress.Report(ctx, "sorting the actions", 0, 0)
	columns := "t, code"
	if m.Durations {
		columns += ", d"
	}
	order := "ALL"
	if o.Split == SplitLeaveOneOut { // a repeated row follows its first occurrence
		order = "users.idx, t, min(x.rowid) OVER (PARTITION BY users.idx, " + columns + ")"
	}
	return db.Exec(ctx,
		`CREATE TABLE outside AS SELECT DISTINCT i FROM uses ANTI JOIN items ON items.id = i`,
		`CREATE TABLE late AS FROM actions SEMI JOIN outside USING (i)`,
		`CREATE TABLE users AS SELECT CAST(row_number() OVER (ORDER BY substr(md5(u), 1, 16), u) - 1 AS INTEGER) AS idx,
			u AS id, n - coalesce(lost, 0) AS n FROM visitors
			LEFT JOIN (SELECT u, count(*) AS lost FROM late GROUP BY u) USING (u)
			WHERE visitors.n > coalesce(lost, 0)`,
		fmt.Sprintf(`CREATE TABLE codes AS
			SELECT i, a, s, (items.idx::BIGINT << %d) + (types.idx::BIGINT << %d) + surfaces.idx AS code FROM uses
			JOIN items ON items.id = i JOIN types ON types.id = a JOIN surfaces ON surfaces.id = s::VARCHAR`,
			itemShift, typeShift),
		`SET preserve_insertion_order = true`,
		`CREATE TABLE sorted AS SELECT users.idx AS u, `+columns+`
			FROM actions x JOIN codes USING (i, a, s) JOIN users ON users.id = x.u ORDER BY `+order,
		`DROP TABLE actions`, `DROP TABLE codes`, `DROP TABLE uses`, `DROP TABLE outside`)
}

// withoutRepeats ends a query of the table sorted, in which equal rows are neighbours. A window
// without an order has that of the table.
func withoutRepeats(m *dataset.Meta) string {
	same := "t = lag(t) OVER () AND u = lag(u) OVER () AND code = lag(code) OVER ()"
	if m.Durations {
		same += " AND d = lag(d) OVER ()"
	}
	return " QUALIFY (" + same + ") IS NOT TRUE"
}

// chunkActions is the approximate number of actions that one query reads into memory.
const chunkActions = 1 << 21

// chunk is a range of users, from first to last.
type chunk struct{ first, last int }

// divideUsers divides a table with the columns idx and n into ranges of about most rows.
func (db *database) divideUsers(ctx context.Context, table string, most int64) (out []chunk, err error) {
	var user int
	var n, sum int64
	err = db.QueryRows(ctx, "SELECT idx, n FROM "+table+" ORDER BY idx", []any{&user, &n}, func() error {
		if len(out) == 0 || sum+n > most {
			out, sum = append(out, chunk{first: user}), 0
		}
		out[len(out)-1].last = user
		sum += n
		return nil
	})
	return out, err
}

// eachUser calls f for all users, in order. The slices are reused.
func (db *database) eachUser(ctx context.Context, m *dataset.Meta, f func(dataset.Sequence) error) error {
	chunks, err := db.divideUsers(ctx, "users", chunkActions)
	if err != nil {
		return err
	}
	for _, c := range chunks {
		if err := db.eachUserOf(ctx, m, c, f); err != nil {
			return fmt.Errorf("users %d to %d: %w", c.first, c.last, err)
		}
	}
	return nil
}

func (db *database) eachUserOf(ctx context.Context, m *dataset.Meta, c chunk, f func(dataset.Sequence) error) error {
	between := fmt.Sprintf("BETWEEN %d AND %d", c.first, c.last)
	ids, err := db.QueryTexts(ctx, "SELECT id FROM users WHERE idx "+between+" ORDER BY idx")
	if err != nil {
		return err
	}
	s, current := dataset.Sequence{ID: ids[0]}, c.first
	err = db.QueryValues(ctx, "FROM sorted WHERE u "+between+withoutRepeats(m), func(row []driver.Value) error {
		if user := int(row[0].(int32)); user != current {
			if err := f(s); err != nil {
				return err
			}
			current = user
			s = dataset.Sequence{
				ID: ids[user-c.first], Item: s.Item[:0], TimeMS: s.TimeMS[:0],
				Action: s.Action[:0], Surface: s.Surface[:0], Duration: s.Duration[:0],
			}
		}
		code := row[2].(int64)
		s.TimeMS = append(s.TimeMS, row[1].(int64))
		s.Item = append(s.Item, int32(code>>itemShift))
		s.Action = append(s.Action, int32(code%(1<<itemShift)>>typeShift))
		if len(m.Surfaces) > 0 {
			s.Surface = append(s.Surface, int32(code%(1<<typeShift)))
		}
		if m.Durations {
			s.Duration = append(s.Duration, row[3].(float32))
		}
		return nil
	})
	if err != nil {
		return err
	}
	return f(s)
}
