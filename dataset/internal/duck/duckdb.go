//go:build !lean

package duck

import (
	"database/sql"
	"errors"

	"github.com/duckdb/duckdb-go/v2"
)

func openDuckDB(file string) (*sql.DB, error) {
	connector, err := duckdb.NewConnector(file, nil)
	if err != nil {
		return nil, err
	}
	return sql.OpenDB(connector), nil
}

// duckDBMessage returns the message of an error from DuckDB.
func duckDBMessage(err error) (string, bool) {
	var d *duckdb.Error
	if !errors.As(err, &d) {
		return "", false
	}
	return d.Msg, true
}
