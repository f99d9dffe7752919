package importer

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/dataset/internal/duck"
)

// jsonFormat returns the argument format of read_json. DuckDB finds the layout of a file by its
// first line, so it must be told about lines if that one may be broken and is to be skipped.
func jsonFormat(head []byte, skipBad bool) string {
	if skipBad && hasObjectPerLine(head) {
		return "'newline_delimited'"
	}
	return "'auto'"
}

// hasObjectPerLine tells whether a text begins with one object on each line. The first line may be
// broken.
func hasObjectPerLine(head []byte) bool {
	first, rest, _ := bytes.Cut(bytes.TrimSpace(head), []byte("\n"))
	if bytes.HasPrefix(first, []byte("[")) || isSeveralObjects(first) {
		return false
	}
	second, _, _ := bytes.Cut(bytes.TrimSpace(rest), []byte("\n"))
	return !bytes.HasPrefix(first, []byte("{")) || len(second) == 0 || json.Valid(first) || json.Valid(second)
}

var gluedObjects = regexp.MustCompile(`\}[ \t]*\{`)

func isSeveralObjects(line []byte) bool {
	if !gluedObjects.Match(line) {
		return false
	}
	var object map[string]json.RawMessage
	objects := json.NewDecoder(bytes.NewReader(line))
	if objects.Decode(&object) != nil {
		return false
	}
	return objects.Decode(&object) == nil
}

// addJSONColumns adds the columns to the arguments of a call. All values are text, also those in
// nested objects.
func (db *database) addJSONColumns(ctx context.Context, c *readCall) error {
	files := c.files
	if c.arguments.textOf("format") == "newline_delimited" {
		c.arguments["ignore_errors"] = "true" // a broken line is a row without values
	}
	var text string
	call := readCall{function: "read_json_objects", arguments: c.arguments, files: files}
	query := "SELECT if(count(*) = 0, '', coalesce(CAST(json_group_structure(json) AS VARCHAR), '{}')) FROM " + call.sql()
	if err := db.QueryRow(ctx, query, &text); err != nil {
		return db.explainJSON(ctx, c, err)
	}
	if text == "" {
		return fmt.Errorf("%s: %w", files[0].path, errEmptyFile)
	}
	var structure map[string]any
	if err := json.Unmarshal([]byte(text), &structure); err != nil || len(structure) == 0 {
		if err := refuseTruncatedJSON(ctx, files[0]); err != nil {
			return err
		}
		path := files[0].path
		query = "SELECT filename FROM " + call.sql() + " WHERE json_type(json) <> 'OBJECT' LIMIT 1"
		if db.QueryRow(ctx, query, &text) == nil {
			path = strings.TrimPrefix(text, db.copiesDir())
		}
		return fmt.Errorf("%s: want an object with named fields on each line", path)
	}
	var columns []string
	byName := map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(structure)) {
		if other, ok := byName[strings.ToLower(name)]; ok {
			return fmt.Errorf("%s: the fields %q and %q differ only in the case of letters: rename one", files[0].path, other, name)
		}
		byName[strings.ToLower(name)] = name
		columns = append(columns, duck.QuoteText(name)+": "+duck.QuoteText(textType(structure[name])))
	}
	c.arguments["columns"] = "{" + strings.Join(columns, ", ") + "}"
	return nil
}

// textType returns the DuckDB type of a JSON structure in which all single values are text.
func textType(structure any) string {
	switch s := structure.(type) {
	case map[string]any:
		var fields []string
		for _, name := range slices.Sorted(maps.Keys(s)) {
			fields = append(fields, duck.QuoteName(name)+" "+textType(s[name]))
		}
		if len(fields) > 0 {
			return "STRUCT(" + strings.Join(fields, ", ") + ")"
		}
	case []any:
		if len(s) == 1 {
			return textType(s[0]) + "[]"
		}
	}
	return "VARCHAR"
}

// listOfObjects matches a field in which a web API wraps its rows.
var listOfObjects = regexp.MustCompile(`"(\w+)"\s*:\s*\[\s*\{`)

// explainJSON names the cause of DuckDB's error about the files of a call.
func (db *database) explainJSON(ctx context.Context, c *readCall, err error) error {
	for _, f := range c.files {
		if text := err.Error(); !strings.Contains(text, "maximum_object_size") || !strings.Contains(text, f.path) {
			continue
		}
		f, _ = readHead(ctx, f.path) // without a head, DuckDB's error stays
		if field := listOfObjects.FindSubmatch(f.head); field != nil {
			return fmt.Errorf("%s has an object of more than 16 MB, with a list in the field %q: want a row on each line, as from jq -c '.%[2]s[]'", f.path, field[1])
		}
	}
	var withLines []sourceFile // a line of the other files need not be JSON
	for _, f := range c.files {
		if !strings.Contains(err.Error(), filepath.Base(f.path)) {
			continue
		}
		if read, _ := readHead(ctx, cmp.Or(f.copy, f.path)); hasObjectPerLine(read.head) {
			withLines = append(withLines, f)
		} else if err := refuseTruncatedJSON(ctx, f); err != nil {
			return err
		}
	}
	return db.nameBadLine(ctx, withLines, err)
}

// nameBadLine adds the first line that is not JSON to an error of DuckDB, which counts lines
// differently.
func (db *database) nameBadLine(ctx context.Context, files []sourceFile, err error) error {
	for _, f := range files {
		lines := readCall{function: "read_csv", files: []sourceFile{f}, arguments: arguments{
			"auto_detect": "false", "header": "false", "delim": "chr(1)", "quote": "''", "escape": "''", "columns": "{'line': 'VARCHAR'}", "hive_partitioning": "false", "compression": duck.QuoteText(f.compression),
		}}
		var n int64
		var text string
		query := "SELECT n, line FROM (SELECT row_number() OVER () AS n, line FROM " + lines.sql() + ") WHERE NOT json_valid(line) ORDER BY n LIMIT 1"
		if db.inFileOrder(ctx, func() error {
			return db.QueryRows(ctx, query, []any{&n, &text}, func() error { return nil })
		}) == nil && n > 0 {
			if isSeveralObjects([]byte(text)) {
				return fmt.Errorf("%s line %d has several objects: want a line break after each object, as from jq -c", f.path, n)
			}
			if isTruncatedJSON(strings.NewReader(text)) {
				return fmt.Errorf("%s line %d is not JSON, because it is truncated after %q: export or copy the file again, "+
					"or leave such lines out with the option skip-bad", f.path, n, text[max(0, len(text)-60):])
			}
			return fmt.Errorf("%s line %d is not JSON: %q: correct it, or leave such lines out with the option skip-bad", f.path, n, text[:min(len(text), 200)])
		}
	}
	return fmt.Errorf("%w Want an object with named fields on each line, or one list of such objects", err)
}
