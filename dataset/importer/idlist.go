package importer

import (
	"context"
	"fmt"
	"os"

	"github.com/ringleader-dev/ringleader/internal/spelling"
)

// knownIDs has the users or the items of a data set, as spelling.Canonical writes them.
type knownIDs map[string]bool

func (k knownIDs) add(id string)      { k[spelling.Canonical(id)] = true }
func (k knownIDs) has(id string) bool { return k[spelling.Canonical(id)] }

// readIDList returns the different ids of a text file that has one on each line, sorted. The result
// is nil only if path is empty.
func readIDList(option, path string, known knownIDs) ([]string, error) {
	if path == "" {
		return nil, nil
	}
	file, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", option, err)
	}
	ids, err := spelling.ParseList(string(file), known.has)
	if err != nil {
		return nil, fmt.Errorf("%s: %s %w", option, path, err)
	}
	return ids, nil
}

// readItemLists gives a growth the items to retire and to restore. They may come from the new logs.
func (a *addition) readItemLists(g *growth) (err error) {
	if a.RetireItems == "" && a.RestoreItems == "" {
		return nil
	}
	known := knownIDs{}
	for _, item := range g.pool.items {
		known.add(item.ID)
	}
	g.retire, err = readIDList("retire-items", a.RetireItems, known)
	if err != nil {
		return err
	}
	g.restore, err = readIDList("restore-items", a.RestoreItems, known)
	return err
}

// eraseListedUsers erases users from a growth. It must precede the reading of the logs.
func (a *addition) eraseListedUsers(ctx context.Context, g *growth) error {
	if a.EraseUsers == "" {
		return nil
	}
	known := knownIDs{}
	for _, late := range g.pool.actions {
		known.add(late.user)
	}
	err := g.old.ForRanker().EachUserID(ctx, func(id string) error {
		known.add(id)
		return nil
	})
	if err != nil {
		return err
	}
	users, err := readIDList("erase-users", a.EraseUsers, known)
	if err != nil {
		return err
	}
	unknown, err := g.eraseUsers(ctx, users)
	if len(unknown) > 0 { // only logged: dataset.json must not have the id
		a.Log(fmt.Sprintf("unknown: %d of %d ids of the option erase-users are not in the data set, such as %q", len(unknown), len(users), unknown[0]))
	}
	return err
}
