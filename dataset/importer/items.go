package importer

import (
	"bytes"
	"context"
	"fmt"
	"strings"
)

// item is a row of the catalogue.
type item struct{ id, text, interest string }

// readItems reads the items' texts. If an item has several rows, it takes the most frequent text,
// and the first one by its bytes if several are equally frequent. An empty text comes last.
func (db *database) readItems(ctx context.Context, o *Options) ([]item, error) {
	if err := db.loadTexts(ctx, o); err != nil {
		return nil, err
	}
	var out []item
	var x item
	err := db.QueryRows(ctx, "SELECT items.id, coalesce(text, ''), coalesce(interest, '') FROM items LEFT JOIN described USING (id) ORDER BY idx",
		[]any{&x.id, &x.text, &x.interest}, func() error { out = append(out, x); return nil })
	return out, err
}

// loadTexts creates the table described, once. It is empty if the options name no texts.
func (db *database) loadTexts(ctx context.Context, o *Options) error {
	if db.hasTexts {
		return nil
	}
	db.hasTexts = true
	if o.Items != "" || len(o.ItemText) > 0 || o.Interest != "" {
		return db.describeItems(ctx, o)
	}
	return db.Exec(ctx, "CREATE TABLE described(id VARCHAR, text VARCHAR, interest VARCHAR)")
}

// describeItems creates the table described(id, text, interest, texts, interests) with a row for
// each item of the user's table. texts is the number of different pairs of a text and an interest,
// and interests that of the interests alone.
func (db *database) describeItems(ctx context.Context, o *Options) error {
	source, reads, err := db.itemSource(ctx, o)
	if err != nil {
		return err
	}
	columns := []*optionColumn{{option: "item-id", text: o.ItemID, isID: true}, {option: "interest", text: o.Interest, otherwise: "''"}}
	for _, text := range o.ItemText {
		columns = append(columns, &optionColumn{option: "item-text", text: text})
	}
	if err := db.bindColumns(ctx, "typed_items", columns, source); err != nil {
		return err
	}
	parts := []string{"NULL"} // concat_ws passes over missing values
	for _, c := range columns[2:] {
		parts = append(parts, valueSQL(c.expression, c.kind))
	}
	query := fmt.Sprintf(`CREATE TABLE described AS SELECT id, text, interest, texts, interests FROM (
		SELECT id, text, interest, count(DISTINCT nullif(interest, '')) OVER (PARTITION BY id) AS interests,
			count(*) FILTER (text <> '') OVER (PARTITION BY id) AS texts, row_number() OVER (PARTITION BY id ORDER BY text = '', n DESC, text, interest) AS place FROM (
			SELECT id, text, interest, count(*) AS n FROM (SELECT %s AS id, concat_ws(' ', %s) AS text, coalesce(%s, '') AS interest FROM typed_items) GROUP BY ALL))
		WHERE place = 1`, textSQL(columns[0].expression, columns[0].kind), strings.Join(parts, ", "), valueSQL(columns[1].expression, columns[1].kind))
	if err := db.Exec(ctx, query); err != nil {
		return fmt.Errorf("items: %w", db.nameDamagedFile(ctx, err, reads...))
	}
	if err := db.noteDroppedInterests(ctx, o); err != nil {
		return err
	}
	if err := db.joinAlike(ctx, o, "item", "table of items", "described", "id"); err != nil {
		return err
	}
	if db.adding { // the table may have only the items of the day
		return nil
	}
	if err := db.compareItems(ctx, o); err != nil || o.Interest == "" {
		return err
	}
	if err := db.Exec(ctx, "CREATE TABLE interests AS SELECT DISTINCT interest AS id FROM described"); err != nil {
		return err
	}
	return db.describeAlike(ctx, o, "interest")
}

// noteDroppedInterests tells which items have an interest that the catalogue does not keep.
func (db *database) noteDroppedInterests(ctx context.Context, o *Options) error {
	var items int64
	var example, kept string
	err := db.QueryRow(ctx, `SELECT count(id), coalesce(min(id), ''), coalesce(arg_min(interest, id), '')
		FROM described WHERE interests > if(interest = '', 0, 1)`, &items, &example, &kept)
	if err == nil && items > 0 {
		db.decide(o, "interests", "%d items have rows with different interests, and keep only one: %q keeps %q; "+
			"a request's interests will not find them under the others, so list such items in allowed", items, example, kept)
	}
	return err
}

// compareItems tells which items of the log have no row in the table of items, and which have
// several texts there.
func (db *database) compareItems(ctx context.Context, o *Options) error {
	var all, found, several int64
	var missing, unused, example string
	err := db.QueryRow(ctx, `SELECT count(*), count(d.id), count(*) FILTER (texts > 1), coalesce(min(i.id) FILTER (d.id IS NULL), ''), coalesce(min(i.id) FILTER (texts > 1), ''),
		(SELECT coalesce(min(d.id), '') FROM described d ANTI JOIN items i ON d.id = i.id) FROM items i LEFT JOIN described d ON d.id = i.id`, &all, &found, &several, &missing, &example, &unused)
	switch {
	case err != nil:
		return err
	case found == 0:
		return fmt.Errorf("items: no row for any of the catalogue's %d items, such as %q; the table has %q: want item-id to be the column with these ids", all, missing, unused)
	case found < all:
		others := ""
		if unused != "" {
			others = fmt.Sprintf("; the table has other ids, such as %q", unused)
		}
		db.decide(o, "unknown", "%d of %d items have no row in the table of items, such as %q%s", all-found, all, missing, others)
	}
	if several > 0 {
		db.decide(o, "texts", "%d of %d items have several rows with different texts, such as %q; each has the most frequent one, or the first in alphabetical order; an expression chooses rows, such as --item-text \"CASE WHEN language = 'en' THEN title END\"", several, all, example)
	}
	return nil
}

// valueSQL is textSQL without the texts that stand for a missing value.
func valueSQL(expression, kind string) string {
	return presentSQL(textSQL(expression, kind))
}

// itemSource returns the relation with the items' texts: the file of items, or the sources.
func (db *database) itemSource(ctx context.Context, o *Options) (string, []readCall, error) {
	switch {
	case o.Items != "":
		reads, err := db.loadItemFile(ctx, "item_rows", o.Items, o)
		if err != nil {
			return "", nil, fmt.Errorf("items: %w", err)
		}
		db.itemReads = reads
		return "item_rows", reads, nil
	case o.SQL != "":
		return "src1", nil, nil
	}
	return "src", nil, nil
}

// loadItemFile loads a file about items. The log's delimiter is used only if it is in this file's
// first line, because the files may come from different programs.
func (db *database) loadItemFile(ctx context.Context, name, source string, o *Options) ([]readCall, error) {
	csv := o.ItemsCSV
	if csv == "" {
		files, err := findFiles(source)
		if err != nil {
			return nil, err
		}
		log, err := parseArguments(o.CSV)
		if err != nil {
			return nil, err
		}
		named, err := o.findEncoding(log)
		if err != nil {
			return nil, err
		}
		f, err := db.openSourceFile(ctx, files[0], named)
		if err != nil {
			return nil, err
		}
		if bytes.Contains(firstLines(f.head, nil), []byte(log.textOf("delim"))) {
			csv = o.CSV
		}
	}
	return db.loadFiles(ctx, name, []string{source}, csv, o)
}

// loadItemFiles creates the table described, and the table vectors if the options name a file.
func (db *database) loadItemFiles(ctx context.Context, o *Options) error {
	if err := db.loadTexts(ctx, o); err != nil || o.Vectors == "" {
		return err
	}
	return db.loadVectors(ctx, o)
}

// listedSQL returns a query for the ids in the table described, the table vectors, or both.
func listedSQL(texts, vectors bool) string {
	ids := "SELECT NULL::VARCHAR AS id"
	if texts {
		ids += " UNION SELECT id FROM described"
	}
	if vectors {
		ids += " UNION SELECT id FROM vectors"
	}
	return "SELECT id FROM (" + ids + ") WHERE NOT " + missingSQL("id")
}
