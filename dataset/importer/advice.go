package importer

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/dataset/internal/duck"
	"github.com/ringleader-dev/ringleader/internal/printable"
)

var (
	quotedParts  = regexp.MustCompile(`'[^']*'|"[^"]*"`)
	missingField = regexp.MustCompile(`Cannot extract field '([^']+)'`)
)

// adviseExpression returns a sentence that follows DuckDB's error about an expression, or "".
func adviseExpression(text string, have []column, err error) string {
	unquoted := strings.ToLower(quotedParts.ReplaceAllString(text, "''"))
	var needsQuotes string
	for _, c := range have {
		if !identifier.MatchString(c.name) && len(c.name) > len(needsQuotes) && strings.Contains(unquoted, strings.ToLower(c.name)) {
			needsQuotes = c.name
		}
	}
	if needsQuotes != "" {
		return ". In an expression, this column's name needs double quotes: " + printable.Escape(duck.QuoteName(needsQuotes))
	}
	field := missingField.FindStringSubmatch(err.Error())
	if field == nil {
		return ""
	}
	path := regexp.MustCompile(`((?:[\pL\d_.]|"[^"]*")+)\.("?` + regexp.QuoteMeta(field[1]) + `"?)`).FindStringSubmatch(text)
	hasList := slices.ContainsFunc(have, func(c column) bool {
		return strings.Contains(c.kind, ")[]") && strings.Contains(strings.ToLower(text), strings.ToLower(c.name))
	})
	if path == nil || !hasList {
		return ""
	}
	return fmt.Sprintf(". If %[1]s is a list of objects, unnest(%[1]s).%[2]s makes a row for each of them, and %[1]s[1].%[2]s reads the first",
		path[1], path[2])
}

// isTruncatedJSON tells whether a text is JSON up to its end, where a value is still open. It
// reads tokens, so that a long list needs no memory.
func isTruncatedJSON(text io.Reader) bool {
	decoder := json.NewDecoder(text)
	decoder.UseNumber()
	depth := 0
	for {
		token, err := decoder.Token()
		if err != nil {
			return depth > 0 && (errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF))
		}
		switch token {
		case json.Delim('['), json.Delim('{'):
			depth++
		case json.Delim(']'), json.Delim('}'):
			depth--
		}
	}
}

// refuseTruncatedJSON returns an error if a file ends inside a JSON value.
func refuseTruncatedJSON(ctx context.Context, f sourceFile) error {
	text, _, err := openText(ctx, cmp.Or(f.copy, f.path))
	if err != nil {
		return err
	}
	defer text.Close() // the file is only read
	if isTruncatedJSON(text) {
		return fmt.Errorf("%s is truncated: it ends in the middle of a JSON value: export or copy the file again", f.path)
	}
	return nil
}

// describeNull continues the name of an item whose vector has a null at an index.
func describeNull(index int) string {
	return fmt.Sprintf("has a null as element %d of its vector, counted from 1: want finite numbers; pandas writes NaN to Parquet as null", index+1)
}
