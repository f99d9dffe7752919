package importer

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/ringleader-dev/ringleader/dataset/internal/duck"
)

// knownName is an id that a data set has before an addition.
type knownName struct {
	Kind    string `json:"kind"` // user, item, type or surface
	ID      string `json:"id"`
	Settled bool   `json:"settled,omitempty"` // the item keeps its vector
}

// listNames creates the tables users, items, types and surfaces, with the columns id, known and
// settled. They have the ids of a growth, which are known, and those of the table actions. So new
// ids can be compared with old ones, and texts and vectors can be joined with all items.
func (db *database) listNames(ctx context.Context, o *Options, g *growth, hasRows bool) error {
	path := filepath.Join(db.dir, "names.jsonl")
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	w := bufio.NewWriter(f)
	lines := json.NewEncoder(w)
	err = g.eachName(ctx, func(n knownName) error { return lines.Encode(n) })
	if err := errors.Join(err, w.Flush(), f.Close()); err != nil {
		return err
	}
	err = db.Exec(ctx, `CREATE TABLE names AS FROM read_json(`+duck.QuoteText(duck.EscapePattern(path))+`,
		format = 'newline_delimited', hive_partitioning = false, columns = {kind: 'VARCHAR', id: 'VARCHAR', settled: 'BOOLEAN'})`)
	if old := g.old.Meta(); err == nil && hasRows {
		err = db.unifySpellings(ctx, o, append(listPositive(&old), o.Positive...))
	}
	if err != nil {
		return err
	}
	var queries []string
	for _, c := range [][2]string{{"user", "u"}, {"item", "i"}, {"type", "a"}, {"surface", "s"}} {
		queries = append(queries, fmt.Sprintf(`CREATE TABLE %[1]ss AS
			SELECT id, bool_or(known) AS known, bool_or(settled) AS settled FROM (
				SELECT id, true AS known, coalesce(settled, false) AS settled FROM names WHERE kind = '%[1]s'
				UNION ALL SELECT %[2]s::VARCHAR, false, false FROM actions) GROUP BY id`, c[0], c[1]))
	}
	return db.Exec(ctx, append(queries, "DROP TABLE names")...)
}

// eachName calls use for the ids of the old data set, and for its items outside the catalogue.
func (g *growth) eachName(ctx context.Context, use func(knownName) error) error {
	for i, x := range g.pool.items {
		if err := use(knownName{"item", x.ID, g.space.isSettled(i)}); err != nil {
			return err
		}
	}
	m := g.old.Meta()
	for kind, names := range map[string][]string{"type": m.Types, "surface": m.Surfaces} {
		for _, name := range names {
			if err := use(knownName{Kind: kind, ID: name}); err != nil {
				return err
			}
		}
	}
	return g.old.EachUserID(ctx, func(id string) error {
		if g.erasedActions > 0 && g.isErased(id) {
			return nil
		}
		return use(knownName{Kind: "user", ID: id})
	})
}
