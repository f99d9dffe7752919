package importer

import (
	"context"
	"fmt"

	"github.com/ringleader-dev/ringleader/dataset"
)

// chunkActions is the approximate number of actions that one query reads into memory.
const chunkActions = 1 << 21

// chunk is a range of users, from first to last.
type chunk struct{ first, last int }

func (db *database) divideUsers(ctx context.Context) (out []chunk, err error) {
	var user int
	var n, sum int64
	err = db.queryRows(ctx, "SELECT idx, n FROM users ORDER BY idx", []any{&user, &n}, func() error {
		if len(out) == 0 || sum+n > chunkActions {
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
	chunks, err := db.divideUsers(ctx)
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
	ids, err := db.queryTexts(ctx, "SELECT id FROM users WHERE idx "+between+" ORDER BY idx")
	if err != nil {
		return err
	}
	var s dataset.Sequence
	current := int32(-1)
	emit := func() error {
		if current < 0 {
			return nil
		}
		s.ID = ids[int(current)-c.first]
		return f(s)
	}
	var user, t, item, action, surface, duration any // converting while scanning takes longer
	columns, to := "u, t, i, a", []any{&user, &t, &item, &action}
	if len(m.Surfaces) > 0 {
		columns, to = columns+", s", append(to, &surface)
	}
	if m.Durations {
		columns, to = columns+", d", append(to, &duration)
	}
	err = db.queryRows(ctx, "SELECT "+columns+" FROM sorted WHERE u "+between, to, func() error {
		if user != current {
			if err := emit(); err != nil {
				return err
			}
			current = user.(int32)
			s = dataset.Sequence{Item: s.Item[:0], TimeMS: s.TimeMS[:0], Action: s.Action[:0], Surface: s.Surface[:0], Duration: s.Duration[:0]}
		}
		s.TimeMS, s.Item, s.Action = append(s.TimeMS, t.(int64)), append(s.Item, item.(int32)), append(s.Action, action.(int32))
		if len(m.Surfaces) > 0 {
			s.Surface = append(s.Surface, surface.(int32))
		}
		if m.Durations {
			s.Duration = append(s.Duration, duration.(float32))
		}
		return nil
	})
	if err != nil {
		return err
	}
	return emit()
}
