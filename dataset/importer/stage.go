package importer

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/dataset/internal/duck"
	"github.com/ringleader-dev/ringleader/dataset/served/join"
)

// optionPrefix begins the names of columns that views add to those of the sources.
const optionPrefix = "option "

// onlyType is the type of all actions of a log without a column for it.
const onlyType = join.OnlyType

// optionColumn is an option that names a column or an expression.
type optionColumn struct {
	as, option, text string
	otherwise        string // expression if text is empty
	isID             bool
	expression       string
	kind             string
	// convert returns the staged value of an expression with a type. nil: its text.
	convert func(db *database, expression, kind string) string
}

// stageRows creates the relation staged(u, t, i, a, d, s) from the log or the impressions. The
// latter have more columns.
func (db *database) stageRows(ctx context.Context, o *Options, relation string, more ...*optionColumn) (timeKind string, err error) {
	if o.SQL != "" {
		query, err := db.readQuery(ctx, o.SQL)
		if err != nil {
			return "", fmt.Errorf("sql: %w", err)
		}
		relation = "(" + query + "\n)"
		if err := db.takeQueryColumns(ctx, o, relation); err != nil {
			return "", err
		}
	}
	where := &optionColumn{option: "where", text: o.Where, otherwise: "true"}
	user := &optionColumn{as: "u", option: "user", text: o.User, isID: true}
	timeKind, err = db.stageColumns(ctx, relation, where, append([]*optionColumn{
		user, {as: "t", option: "time", text: o.Time}, {as: "i", option: "item", text: o.Item, isID: true},
		{as: "a", option: "action", text: o.Action, otherwise: duck.QuoteText(onlyType)}, {as: "d", option: "duration", text: o.Duration, otherwise: "'0'"},
		{as: "s", option: "surface", text: o.Surface, otherwise: "''"},
	}, more...))
	if err == nil && o.Where != "" && (o.Requests != "" || db.hasLaterImpressions) {
		err = db.listUnwanted(ctx, o, user, where)
	}
	return timeKind, err
}

// stageColumns creates the relation staged with some columns of a relation. Times are text, dates
// or timestamps, and the other columns are text unless they are converted. It is a table if times
// are text: the import reads them several times to find their format. With converted columns, of
// which there may be hundreds, such a copy would cost more than it saves.
func (db *database) stageColumns(ctx context.Context, relation string, where *optionColumn, columns []*optionColumn) (timeKind string, err error) {
	if err := db.bindColumns(ctx, "typed", append(columns, where), relation); err != nil {
		return "", err
	}
	db.staged, timeKind = "TABLE", "VARCHAR"
	var list []string
	for _, c := range columns {
		value := textSQL(c.expression, c.kind)
		if c.option == "time" && (c.kind == "DATE" || strings.HasPrefix(c.kind, "TIMESTAMP")) {
			value = c.expression
			db.staged, timeKind = "VIEW", c.kind
		}
		if c.option == "duration" && c.kind == "VARCHAR" {
			value = db.decimalSQL(value)
		}
		if c.convert != nil {
			value = c.convert(db, c.expression, c.kind)
			db.staged = "VIEW"
		}
		list = append(list, value+" AS "+c.as)
	}
	query := "CREATE " + db.staged + " staged AS SELECT " + strings.Join(list, ", ") + " FROM typed WHERE " + where.expression
	if err := db.Exec(ctx, query); err != nil {
		return "", fmt.Errorf("read sources: %w", db.nameDamagedFile(ctx, err))
	}
	return timeKind, nil
}

// unnesting matches the functions of DuckDB that make several rows of one.
var unnesting = regexp.MustCompile(`(?i)\b(unnest|unlist|generate_subscripts|regexp_split_to_table)"?\s*\(`)

// bindColumns creates a view, and sets the expressions over this view. Columns and expressions for
// ids see all values of text files as text. Other expressions see numbers and times.
func (db *database) bindColumns(ctx context.Context, view string, columns []*optionColumn, relation string) error {
	have, err := db.describeColumns(ctx, relation)
	if err != nil {
		return err
	}
	// DuckDB pairs lists element by element only within one SELECT. Two would multiply them.
	unnestsID := slices.ContainsFunc(columns, func(c *optionColumn) bool { return c.isID && unnesting.MatchString(c.text) })
	asText := []string{"*"}
	var later []*optionColumn
	var expressions []string
	for i, c := range columns {
		found, isColumn := findColumn(have, c.text)
		switch {
		case c.text == "":
			c.expression, c.kind = c.otherwise, "VARCHAR"
		case isColumn || c.isID || identifier.MatchString(c.text) || unnestsID && unnesting.MatchString(c.text):
			expression, kind := duck.QuoteName(found.name), found.kind
			if !isColumn {
				if expression, kind, err = db.bindColumn(ctx, c.option, c.text, relation); err != nil {
					return err
				}
			}
			if c.option == "time" && !isColumn {
				db.timeExpression, db.zonedLog = c.text, kind == "TIMESTAMP WITH TIME ZONE"
			}
			c.expression, c.kind = duck.QuoteName(fmt.Sprint(optionPrefix, c.option, i)), kind
			asText = append(asText, expression+" AS "+c.expression)
		default:
			later, expressions = append(later, c), append(expressions, c.text)
		}
	}
	times, err := db.createTypedView(ctx, view, "(SELECT "+strings.Join(asText, ", ")+" FROM "+relation+")", expressions)
	if err != nil {
		return err
	}
	for _, c := range later {
		if err := db.bindExpression(ctx, c, view, times); err != nil {
			return err
		}
		if c.option == "time" {
			db.timeExpression, db.zonedLog = c.text, c.kind == "TIMESTAMP WITH TIME ZONE"
		}
		for _, t := range times {
			if column := duck.QuoteName(t.name); c.option == "time" && !t.isDigits && strings.Contains(strings.ToLower(c.text), strings.ToLower(t.name)) {
				if err := db.findHalfDays(ctx, relation, writtenHourSQL(column)); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// takeQueryColumns sets the options for columns to the columns of the user's query.
func (db *database) takeQueryColumns(ctx context.Context, o *Options, relation string) error {
	have, err := db.describeColumns(ctx, relation)
	if err != nil {
		return fmt.Errorf("sql: %w", err)
	}
	for name, to := range map[string]*string{"user": &o.User, "time": &o.Time, "item": &o.Item, "action": &o.Action, "duration": &o.Duration, "surface": &o.Surface} {
		_, ok := findColumn(have, name)
		if *to = name; !ok {
			*to = ""
		}
	}
	if o.User == "" || o.Time == "" || o.Item == "" {
		return fmt.Errorf("sql: the columns of the query are %s: want user, time and item, and optionally action, duration and surface", columnNames(have))
	}
	return nil
}
