package importer

import (
	"context"
	"fmt"
	"slices"

	"github.com/ringleader-dev/ringleader/dataset/internal/duck"
)

// Log and impressions mostly come from one program, so an expression such as
// timezone('Europe/Paris', ordered_at) holds for both. Otherwise a ranker would see what came after
// its requests.

// timeForm says how the times of a column are written.
type timeForm string

const (
	localForm  timeForm = "times without a time zone"
	zonedForm  timeForm = "times with a time zone"
	numberForm timeForm = "numbers"
)

func (db *database) findTimeForm(ctx context.Context, relation, name string) (timeForm, error) {
	have, err := db.describeColumns(ctx, relation)
	if err != nil {
		return "", err
	}
	c, _ := findColumn(have, name)
	switch column := duck.QuoteName(c.name); c.kind {
	case "VARCHAR":
		var isNumber, isZoned bool
		x := splitTimeSQL("v")
		query := "SELECT TRY_CAST(v AS DOUBLE) IS NOT NULL, " + x + ".zone || " + x + ".region || " + zoneLettersSQL("v") + " NOT IN ('', 'AM', 'PM') FROM (SELECT coalesce(min(" + presentSQL(column) + "), '') AS v FROM " + relation + ")"
		if err := db.QueryRow(ctx, query, &isNumber, &isZoned); err != nil {
			return "", err
		}
		if isNumber {
			return numberForm, nil
		} else if isZoned {
			return zonedForm, nil
		}
		return localForm, nil
	case "DATE", "TIMESTAMP", "TIMESTAMP_S", "TIMESTAMP_MS", "TIMESTAMP_NS":
		return localForm, nil
	case "TIMESTAMP WITH TIME ZONE":
		return zonedForm, nil
	}
	return numberForm, nil
}

// requestTime returns the column or expression for the times of impressions: the expression of the
// log, if both tables have times without a time zone. Other times say themselves what they mean.
func (db *database) requestTime(ctx context.Context, relation, column string) (string, error) {
	if db.timeExpression == "" {
		return column, nil
	}
	var used []string
	expression, err := db.rewriteExpression(ctx, db.timeExpression, func(name string, _ use) string {
		if !slices.Contains(used, name) {
			used = append(used, name)
		}
		return column
	})
	if err != nil {
		return "", err
	}
	form, err := db.findTimeForm(ctx, relation, column)
	if err != nil || form != localForm {
		return column, err
	}
	if len(used) == 1 {
		ofLog, err := db.findTimeForm(ctx, "src", used[0])
		if err != nil {
			return "", err
		}
		if ofLog != localForm {
			return column, nil
		}
		c := &optionColumn{option: "time", text: expression}
		if err = db.bindColumns(ctx, "typed", []*optionColumn{c}, relation); err == nil {
			var n int64
			err = db.QueryRow(ctx, "SELECT count("+c.expression+") FROM typed", &n)
		}
		if err == nil {
			return expression, nil
		}
	}
	if db.zonedLog {
		return "", fmt.Errorf("time: the option time converts the log with %q, which cannot be used for the column %s: want times with their offset from UTC, or a query in a .sql file", db.timeExpression, column)
	}
	return column, nil
}
