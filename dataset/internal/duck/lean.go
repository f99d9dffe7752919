//go:build lean

package duck

import (
	"database/sql"
	"errors"
)

// errBuild is the error of a build without DuckDB.
var errBuild = errors.New("this program was built without DuckDB: import with bin/ringleader, which `make` builds, and copy the data set's folder")

func openDuckDB(string) (*sql.DB, error) { return nil, errBuild }

func duckDBMessage(error) (string, bool) { return "", false }
