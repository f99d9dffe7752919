package importer

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// An expression sees a column of CSV and JSON files as text, numbers or times. Times are more than
// one thing: a comparison with '2024-02-01' wants a time, and day || ' ' || clock wants the text of
// the file. So the import changes the names of such columns in the expression, according to their
// use.

// timeColumn is a text column whose values are times.
type timeColumn struct {
	name  string
	isISO bool // expressions see the column as timestamps, unless they join texts
	// isDigits marks numbers with zeros in front, such as the time of day 083000. Expressions see
	// numbers, unless they join texts.
	isDigits bool
	err      error // why the values cannot be compared as times
}

// The typed view has these further columns for a time column.
func (c *timeColumn) textName() string { return optionPrefix + "text " + c.name }
func (c *timeColumn) timeName() string { return optionPrefix + "time " + c.name }

// use says what an SQL expression wants from an operand.
type use int

const (
	useAny    use = iota
	useText       // joined as it is
	useFormat     // printed with a format
	useTime
)

// textUses are the functions that take times as text.
var textUses = map[string]use{"||": useText, "concat": useText, "concat_ws": useText, "format": useFormat, "printf": useFormat}

// joining matches expressions that may have a function of useText.
var joining = regexp.MustCompile(`\|\||concat`)

var isoDate = regexp.MustCompile(`^\s*[0-9]{4}-[0-9]{2}`)

var timeType = regexp.MustCompile(`(?i)^(date|timestamp)`)

// operandUse returns the use of the direct operands of a node of DuckDB's syntax tree.
func operandUse(node map[string]any) use {
	kind, _ := node["type"].(string)
	switch node["class"] {
	case "FUNCTION":
		name, _ := node["function_name"].(string)
		return textUses[name]
	case "CAST":
		if timeType.MatchString(readField(node, "type_expr", "type_name")) {
			return useTime
		}
	case "BETWEEN":
		return useTime
	case "COMPARISON", "OPERATOR":
		if strings.Contains(kind, "THAN") || strings.HasPrefix(kind, "COMPARE") && hasISODate(node) {
			return useTime
		}
	}
	return useAny
}

// hasISODate tells whether an operand is a constant such as '2024-02-01'. Other texts are compared
// as text: datum = '24.12.2024'.
func hasISODate(node map[string]any) bool {
	operands, _ := node["children"].([]any)
	for _, x := range append(operands, node["left"], node["right"]) {
		constant, _ := x.(map[string]any)
		if isoDate.MatchString(readField(constant, "literal", "text")) || constant["class"] == "CAST" {
			return true
		}
	}
	return false
}

// renameColumns calls rename for all columns in a syntax tree.
func renameColumns(node any, as use, rename func(name string, as use) string) {
	switch x := node.(type) {
	case []any:
		for _, y := range x {
			renameColumns(y, as, rename)
		}
	case map[string]any:
		if names, _ := x["column_names"].([]any); len(names) == 1 {
			if name, ok := names[0].(string); ok {
				names[0] = rename(name, as)
			}
			return
		}
		if x["class"] != nil {
			as = operandUse(x)
		}
		for _, y := range x {
			renameColumns(y, as, rename)
		}
	}
}

// rewriteExpression renames the columns of an expression.
func (db *database) rewriteExpression(ctx context.Context, text string, rename func(name string, as use) string) (string, error) {
	return db.editExpression(ctx, text, func(root map[string]any) { renameColumns(root, useAny, rename) })
}

// bindExpression turns an expression of the user into one over the typed view. Functions such as
// year() want times in all formats, so a second attempt reads all time columns as times.
func (db *database) bindExpression(ctx context.Context, c *optionColumn, view string, times []timeColumn) (err error) {
	for _, all := range []bool{false, true} {
		var refused error
		text, rewriteErr := db.rewriteExpression(ctx, c.text, func(name string, as use) string {
			i := slices.IndexFunc(times, func(t timeColumn) bool { return strings.EqualFold(t.name, name) })
			switch {
			case i < 0:
			case times[i].isDigits && as != useText:
			case times[i].isDigits, times[i].isISO && (as == useText || as == useFormat):
				return times[i].textName()
			case !times[i].isISO && (as == useTime || all && as == useAny):
				if times[i].err != nil {
					refused = fmt.Errorf("%s %q: %w", c.option, c.text, times[i].err)
				}
				return times[i].timeName()
			}
			return name
		})
		if refused != nil && !all {
			return refused
		}
		if rewriteErr == nil {
			text, rewriteErr = db.editExpression(ctx, text, castZonedLimits)
		}
		if rewriteErr != nil {
			return rewriteErr
		}
		expression, kind, bindErr := db.bindColumn(ctx, c.option, text, view)
		if bindErr == nil {
			c.expression, c.kind = expression, kind
			return nil
		}
		if err == nil {
			err = bindErr
		}
	}
	return db.adviseNumbers(ctx, err, c.text, view)
}
