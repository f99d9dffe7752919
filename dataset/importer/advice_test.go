//go:build !lean

package importer_test

import (
	"database/sql"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset/importer"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

func TestErrorsNameTheirCause(t *testing.T) {
	slowtest.Mark(t)
	const row = `{"user": "u", "time": 1704067200, "item": "i", "rating:float": 4, "order": {"lines": [{"sku": "i"}]}, "details": [{"productID": "i"}]}`
	for _, c := range []struct {
		text string
		o    importer.Options
		want string
	}{
		{row, importer.Options{Where: "rating:float >= 4"}, `needs double quotes: "rating:float"`},
		{row, importer.Options{Item: "details.productID"}, "unnest(details).productID"},
		{row, importer.Options{Item: `lower("order".lines.sku)`}, `unnest("order".lines).sku`},
		{row + "\n" + row[:20], importer.Options{}, "line 2 is not JSON, because it is truncated"},
		{row + "\n" + row + row, importer.Options{}, "line 2 has several objects"},
		{row[:20] + "\n" + row, importer.Options{}, "line 1 is not JSON"},
		{"[" + row + "," + row[:20], importer.Options{}, "log.json is truncated"},
		{"[" + row + "," + row, importer.Options{}, "log.json is truncated"},
		{`{"rows": [` + row, importer.Options{SkipBad: true}, "log.json is truncated"},
		{"[" + row + `, {"user" 1}]`, importer.Options{}, "Malformed JSON"},
	} {
		c.o.Sources = []string{put(t, "log.json", c.text)}
		c.o.Out = t.TempDir()
		c.o.Now = now
		if _, err := importer.Import(t.Context(), c.o); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%v, want %s", err, c.want)
		}
	}
}

func TestNullInParquetVector(t *testing.T) {
	db, err := sql.Open("duckdb", "")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	vectors := filepath.Join(t.TempDir(), "vectors.parquet")
	query := "COPY (FROM (VALUES ('good', [1, 2]::FLOAT[]), ('bad', [1, NULL])) AS v(id, vector)) TO '" + vectors + "'"
	if _, err := db.ExecContext(t.Context(), query); err != nil {
		t.Fatal(err)
	}
	options := func(item string) importer.Options {
		o := shopOptions(t, shopRow("c1", 1, item, "buy")+shopRow("c1", 2, item, "buy"))
		o.Vectors = vectors
		o.Holdout = 0
		o.Cut = importer.CutAtEnd
		return o
	}
	_, errImport := importer.Import(t.Context(), options("bad"))
	_, errAdd := importShop(t, options("good")).add(t, shopHeader+shopRow("c1", 3, "bad", "buy"), importer.AddOptions{})
	for _, err := range []error{errImport, errAdd} {
		if err == nil || !strings.Contains(err.Error(), "has a null as element 2") {
			t.Errorf("%v, want the place of the null", err)
		}
	}
}
