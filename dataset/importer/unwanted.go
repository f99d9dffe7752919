package importer

import (
	"context"
	"fmt"
	"strings"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/internal/duck"
	"github.com/ringleader-dev/ringleader/internal/spelling"
)

// The option where may remove whole users, such as crawlers or the staff. Their impressions must go
// too, or the ranker would learn from them as from visitors who never act.

// listUnwanted creates the table unwanted(u) with the users of whom the option where has removed a
// row. It needs the view typed of the log.
//
// A condition that reads only what was done and when, such as action = 'buy', says nothing about
// who is wanted. Users who never buy are what the ranker needs to see.
func (db *database) listUnwanted(ctx context.Context, o *Options, user, where *optionColumn) error {
	ofAction := db.listMentioned(ctx, o.Time, o.Item, o.Action, o.Duration, o.Surface)
	conditions := db.listMentioned(ctx, o.Where)
	isAboutActions := len(conditions) > 0
	for name := range conditions {
		isAboutActions = isAboutActions && ofAction[name]
	}
	if isAboutActions {
		return nil
	}
	db.hasUnwanted = true
	query := fmt.Sprintf("CREATE TABLE unwanted AS SELECT DISTINCT %s AS u FROM typed WHERE (%s) IS NOT TRUE",
		textSQL(user.expression, user.kind), where.expression)
	if err := db.Exec(ctx, query); err != nil {
		return db.nameDamagedFile(ctx, err)
	}
	return db.Exec(ctx, "DELETE FROM unwanted WHERE u IS NULL")
}

// listMentioned returns the columns in some options, in small letters. An option may be the name of
// a column that is no valid expression.
func (db *database) listMentioned(ctx context.Context, options ...string) map[string]bool {
	names := map[string]bool{}
	for _, option := range options {
		if option == "" {
			continue
		}
		_, err := db.rewriteExpression(ctx, option, func(name string, _ use) string {
			names[strings.ToLower(name)] = true
			return name
		})
		if err != nil {
			names[strings.ToLower(option)] = true
		}
	}
	return names
}

// spareKnownUsers takes the users out of the table unwanted who have actions in an old data set.
func (db *database) spareKnownUsers(ctx context.Context, old *dataset.Dataset) error {
	if !db.hasUnwanted {
		return nil
	}
	users := old.ForRanker()
	if err := users.LoadAll(ctx); err != nil {
		return err
	}
	hasActions := func(id string) bool {
		u, found := users.FindUser(id)
		return found && len(users.Actions(u).Item) > 0
	}
	_, _, err := db.deleteUsers(ctx, "unwanted", func(id string) bool {
		return hasActions(id) || hasActions(spelling.Canonical(id))
	})
	return err
}

// dropUnwanted deletes the impressions of the unwanted users who have no other action.
func (db *database) dropUnwanted(ctx context.Context, t *shownTable) error {
	if !db.hasUnwanted {
		return nil
	}
	return db.leaveOut(ctx, t, duck.WholeNumberSQL("u")+" IN ("+unwantedSQL+")", unwantedReason)
}

// unwantedSQL selects those users.
var unwantedSQL = fmt.Sprintf("SELECT %[1]s FROM unwanted EXCEPT SELECT %[1]s FROM visitors", duck.WholeNumberSQL("u"))

const unwantedReason = "of users whose whole log the option where has removed"
