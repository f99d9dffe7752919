package importer

import (
	"context"
	"crypto/sha256"
	"database/sql/driver"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/internal/duck"
	"github.com/ringleader-dev/ringleader/internal/spelling"
)

func (g *growth) isErased(id string) bool { return g.erased.Has(id) }

// eachKeptUser calls use for the users of the old data set who are not erased, in order.
func (g *growth) eachKeptUser(ctx context.Context, use func(dataset.Sequence) error) error {
	return g.old.EachUser(ctx, func(s dataset.Sequence) error {
		if g.erasedActions > 0 && g.isErased(s.ID) {
			return nil
		}
		return use(s)
	})
}

// eraseUsers adds ids to the erased users, and drops these. It returns the ids that the old data
// set has neither stored nor erased.
func (g *growth) eraseUsers(ctx context.Context, ids []string) (unknown []string, err error) {
	var numbers spelling.Numbers
	err = g.old.EachUserID(ctx, func(id string) error {
		numbers.Add(id)
		return nil
	})
	if err != nil {
		return nil, err
	}
	anySpelling := !numbers.HasFraction()
	unseen := map[[sha256.Size]byte]string{}
	for _, id := range ids {
		if !g.isErased(id) {
			hash := spelling.HashID(id, anySpelling)
			g.erased[hash] = true
			unseen[hash] = id
		}
	}

	g.listedErasures = len(unseen)
	if err := g.dropErasedUsers(ctx, func(id string) { delete(unseen, spelling.HashID(id, anySpelling)) }); err != nil {
		return nil, fmt.Errorf("erase-users: the list %w", err)
	}
	g.say("erased", "%d ids listed, and %d actions of the data set removed; %d ids are unknown, and their later rows are left out too",
		len(ids), g.erasedActions, len(unseen))
	return slices.Sorted(maps.Values(unseen)), nil
}

// dropErasedUsers drops the late actions of the erased users, and finds the time range of the other
// users. It calls found for the erased users that the old data set has.
func (g *growth) dropErasedUsers(ctx context.Context, found func(id string)) error {
	isDropped := func(id string) bool {
		if !g.isErased(id) {
			return false
		}
		found(id)
		g.droppedTags = append(g.droppedTags, tagUser(id))
		return true
	}
	late := len(g.pool.actions)
	g.pool.actions = slices.DeleteFunc(g.pool.actions, func(a action) bool { return isDropped(a.user) })
	g.erasedActions += int64(late - len(g.pool.actions))

	g.keptFirstMS, g.keptLastMS = math.MaxInt64, math.MinInt64
	err := g.old.EachUser(ctx, func(s dataset.Sequence) error {
		if isDropped(s.ID) {
			g.markUsed(s.Item)
			g.erasedActions += int64(len(s.Item))
		} else {
			g.keptFirstMS = min(g.keptFirstMS, s.TimeMS[0])
			g.keptLastMS = max(g.keptLastMS, s.TimeMS[len(s.TimeMS)-1])
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("cannot be applied: %w", err)
	}
	if g.keptFirstMS > g.keptLastMS {
		return fmt.Errorf("names all %d users of the data set: want at least one to remain", g.old.Users())
	}
	err = g.eachRankersUserID(ctx, func(id string) error {
		isDropped(id)
		return nil
	})
	if err != nil {
		return fmt.Errorf("cannot be applied: %w", err)
	}
	return nil
}

// eachRankersUserID calls use for the users in the old data set's tables for a ranker, if it has
// any. Only those tables have the visitors who have impressions and no action.
func (g *growth) eachRankersUserID(ctx context.Context, use func(id string) error) error {
	if g.old.HasRankerTables() {
		return g.old.ForRanker().EachUserID(ctx, use)
	}
	return nil
}

// idsAtATime is the number of ids in one SQL statement.
const idsAtATime = 10_000

// dropErased deletes the rows of erased users from the table actions. It must precede all notes
// that quote an id, because dataset.json keeps the notes.
func (db *database) dropErased(ctx context.Context, g *growth) error {
	if len(g.erased) == 0 {
		return nil
	}
	_, users, err := db.deleteUsers(ctx, "actions", g.isErased)
	if err != nil || users == 0 {
		return err
	}
	g.say("erased", "the sources have rows of %d erased users, which are left out", users)
	return db.groupActions(ctx)
}

// deleteUsers deletes the rows of some users from a table with the column u, and counts both.
func (db *database) deleteUsers(ctx context.Context, table string, isDeleted func(id string) bool) (rows int64, users int, err error) {
	var quoted []string
	err = db.QueryValues(ctx, "SELECT u, count(*) FROM "+table+" WHERE u IS NOT NULL GROUP BY u", func(row []driver.Value) error {
		if id := row[0].(string); isDeleted(id) {
			quoted = append(quoted, duck.QuoteText(id))
			rows += row[1].(int64)
		}
		return nil
	})
	for some := range slices.Chunk(quoted, idsAtATime) {
		if err == nil {
			err = db.Exec(ctx, "DELETE FROM "+table+" WHERE u IN ("+strings.Join(some, ", ")+")")
		}
	}
	return rows, len(quoted), err
}
