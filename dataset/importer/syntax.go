package importer

import (
	"bytes"
	"context"
	"encoding/json"
	"maps"
	"regexp"
	"strings"

	"github.com/ringleader-dev/ringleader/dataset/internal/duck"
)

// editQuery lets edit change DuckDB's syntax tree of a query. It returns the text as it is if the
// tree stays the same, or if DuckDB cannot parse it.
func (db *database) editQuery(ctx context.Context, query string, edit func(root map[string]any)) (string, error) {
	var tree string
	if err := db.QueryRow(ctx, "SELECT CAST(json_serialize_sql("+duck.QuoteText(query)+") AS VARCHAR)", &tree); err != nil {
		return query, ctx.Err()
	}
	decoder := json.NewDecoder(strings.NewReader(tree))
	decoder.UseNumber()
	var root map[string]any
	if err := decoder.Decode(&root); err != nil || root["error"] != false {
		return query, err
	}
	before, _ := json.Marshal(root) // it has just been JSON
	edit(root)
	edited, err := json.Marshal(root)
	if err != nil || bytes.Equal(before, edited) {
		return query, err
	}
	err = db.QueryRow(ctx, "SELECT json_deserialize_sql(CAST("+duck.QuoteText(string(edited))+" AS JSON))", &query)
	return query, err
}

// editExpression is editQuery for an expression.
func (db *database) editExpression(ctx context.Context, text string, edit func(root map[string]any)) (string, error) {
	query := "SELECT (" + text + "\n)"
	edited, err := db.editQuery(ctx, query, edit)
	if err != nil || edited == query {
		return text, err
	}
	return strings.TrimPrefix(edited, "SELECT "), nil
}

// readQuery prepares a user's query to be a part of another statement.
func (db *database) readQuery(ctx context.Context, text string) (string, error) {
	return db.editQuery(ctx, strings.TrimRight(text, "; \t\r\n"), keepZones)
}

// readField returns a text of an object in a node, or "".
func readField(node map[string]any, object, field string) string {
	inner, _ := node[object].(map[string]any)
	text, _ := inner[field].(string)
	return text
}

// visitNodes calls visit for each node of a tree, after its children.
func visitNodes(tree any, visit func(node map[string]any)) {
	switch x := tree.(type) {
	case []any:
		for _, child := range x {
			visitNodes(child, visit)
		}
	case map[string]any:
		for _, child := range x {
			visitNodes(child, visit)
		}
		visit(x)
	}
}

// castToZoned returns the node of a cast to TIMESTAMPTZ.
func castToZoned(child any, isTry bool) map[string]any {
	to := map[string]any{
		"class": "TYPE", "type": "TYPE", "type_name": "TIMESTAMPTZ",
		"qualified_name": map[string]any{"path": []string{"TIMESTAMPTZ"}},
	}
	return map[string]any{"class": "CAST", "type": "OPERATOR_CAST", "child": child, "try_cast": isTry, "type_expr": to}
}

// unzonedType matches the names of the types of timestamps without a time zone.
var unzonedType = regexp.MustCompile(`(?i)^(datetime|timestamp(_[mun]?s)?)$`)

// keepZones makes each cast to TIMESTAMP go through TIMESTAMPTZ. DuckDB's direct cast drops the
// offset or the region of a text. The database's time zone is UTC, so no other value changes.
func keepZones(root map[string]any) {
	visitNodes(root, func(node map[string]any) {
		if node["class"] == "CAST" && unzonedType.MatchString(readField(node, "type_expr", "type_name")) {
			node["child"] = castToZoned(node["child"], node["try_cast"] == true)
		}
	})
}

// zonedTime matches a date and a time of day with an offset or a region.
var zonedTime = regexp.MustCompile(`^\s*[0-9]{4}-[0-9-]+[T ][0-9:.]+ ?([+-][0-9]|[A-Za-z]+/)`)

// castZonedLimits is keepZones for the implicit cast in ts >= '2024-02-01 00:00:00+01'.
func castZonedLimits(root map[string]any) {
	visitNodes(root, func(node map[string]any) {
		if node["class"] == "CAST" || operandUse(node) != useTime {
			return
		}
		for side, operand := range maps.Clone(node) {
			if constant, _ := operand.(map[string]any); zonedTime.MatchString(readField(constant, "literal", "text")) {
				node[side] = castToZoned(constant, false)
			}
		}
	})
}
