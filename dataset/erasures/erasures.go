// Package erasures keeps a user erased when somebody goes back to an older data set.
//
// A data set knows only the erasures of its own ancestors. After a rollback, or a repair that
// starts from last week's data set, the later ones would be lost. So all data sets that have grown
// from one import, and are in the same folder, share a ledger in that folder. It is a text file
// with a line for each erased user: the hash of the id, and the name of the data set that first had
// it. A missing ledger is empty, and deleting a line undoes a mistake.
package erasures

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/atomicfile"
	"github.com/ringleader-dev/ringleader/internal/filemodes"
	"github.com/ringleader-dev/ringleader/internal/place"
)

// OpenStore opens a prefix of a bucket.
type OpenStore func(ctx context.Context, url string) (checkpoints.Store, error)

// Ledger is the ledger of one import in one folder. Its file need not exist.
type Ledger struct {
	folder place.Place // zero: the data set is the root of a bucket, and has nothing beside it
	name   string
	open   OpenStore
}

// Beside returns the ledger beside a data set's path or URL. m describes that data set, or another
// one of the same import. A symbolic link stands for its target.
func Beside(dataURL string, m *dataset.Meta, open OpenStore) Ledger {
	data, _ := place.FromHere(dataURL) // other sources have no folder
	return Ledger{data.Resolve().Parent(), fmt.Sprintf("erased-users-%.16s.txt", cmp.Or(m.Origin, m.Digest)), open}
}

// String returns the path or URL of the ledger.
func (l Ledger) String() string { return cmp.Or(l.folder.Join(l.name).String(), l.name) }

// Read returns the erased users.
//
// A bucket may refuse a missing object just as it refuses an existing one. If it refuses a listing
// too, nothing tells the two apart, and note is told that the ledger is not applied. An error would
// stop every reader that may see only its data set, even if nobody has ever been erased.
func (l Ledger) Read(ctx context.Context, note func(string)) (dataset.Erased, error) {
	text, err := l.readText(ctx)
	if errors.Is(err, checkpoints.ErrDenied) && !errors.Is(err, errListed) {
		note(fmt.Sprintf("the bucket refuses %s; if that file exists, allow reading it, or users who were erased later may return", l))
		return dataset.Erased{}, nil
	}
	var erased dataset.Erased
	if err == nil {
		erased, err = parseLines(text)
	}
	if err != nil {
		return nil, fmt.Errorf("read the erased users in %s: %w", l, err)
	}
	return erased, nil
}

// maxLedger is the size of the largest ledger in a bucket, in bytes.
const maxLedger = 4 << 30

func (l Ledger) readText(ctx context.Context) (text []byte, err error) {
	if l.folder.IsFolder() {
		text, err = os.ReadFile(l.String())
	} else if !l.folder.IsZero() {
		err = l.useStore(ctx, func(store checkpoints.Store) (err error) {
			text, err = checkpoints.ReadObject(ctx, store, l.name, maxLedger)
			if errors.Is(err, checkpoints.ErrDenied) {
				return l.explainRefusal(ctx, store, err)
			}
			return err
		})
	}
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, checkpoints.ErrNotExist) {
		return nil, nil
	}
	return text, err
}

var errListed = errors.New("the file exists, and its users would return without it; allow reading it")

// explainRefusal asks a listing whether a ledger that the bucket has refused exists.
func (l Ledger) explainRefusal(ctx context.Context, store checkpoints.Store, refusal error) error {
	listed, err := store.List(ctx, l.name)
	switch {
	case err != nil:
		return err
	case slices.ContainsFunc(listed, func(o checkpoints.Info) bool { return o.Name == l.name }):
		return fmt.Errorf("%w: %w", refusal, errListed)
	}
	return checkpoints.ErrNotExist
}

func (l Ledger) useStore(ctx context.Context, use func(checkpoints.Store) error) error {
	store, err := l.open(ctx, l.folder.String())
	if err != nil {
		return err
	}
	defer store.Close()
	return use(store)
}

func parseLines(text []byte) (dataset.Erased, error) {
	erased, number := dataset.Erased{}, 0
	for line := range strings.Lines(strings.TrimPrefix(string(text), "\ufeff")) {
		number++
		words := strings.Fields(line)
		if len(words) == 0 || strings.HasPrefix(words[0], "#") {
			continue
		}
		hash, err := hex.DecodeString(words[0])
		if err != nil || len(hash) != sha256.Size {
			return nil, fmt.Errorf("line %d begins with %.80q: want a hash of %d hex digits, or #", number, words[0], 2*sha256.Size)
		}
		erased[[sha256.Size]byte(hash)] = true
	}
	return erased, nil
}

const header = "# Ringleader hides these users in the data sets of one import. Each line has the hash of an id,\n" +
	"# and the data set that erased it. To undo a mistake, delete its line.\n"

// Record adds the users that the ledger lacks, with the name of the data set that has erased them.
// The ledger then has the given modes.
func (l Ledger) Record(ctx context.Context, erased dataset.Erased, dataName string, modes filemodes.Modes) (err error) {
	switch {
	case len(erased) == 0:
	case l.folder.IsZero():
		err = errors.New("the data set has no folder above it")
	case l.folder.IsFolder():
		err = l.recordInFolder(ctx, erased, dataName, modes)
	default:
		err = l.recordInBucket(ctx, erased, dataName)
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", l, err)
	}
	return nil
}

// extendText returns the ledger with lines for the users that it lacks, or nil if it has them all.
func (l Ledger) extendText(ctx context.Context, erased dataset.Erased, dataName string) ([]byte, error) {
	text, err := l.readText(ctx)
	if err != nil {
		return nil, err
	}
	had, err := parseLines(text)
	var lines []string
	for hash := range erased {
		if !had[hash] {
			lines = append(lines, fmt.Sprintf("%x %q\n", hash, dataName))
		}
	}
	if err != nil || len(lines) == 0 {
		return nil, err
	}
	if len(text) == 0 {
		text = []byte(header)
	} else if !bytes.HasSuffix(text, []byte("\n")) {
		text = append(text, '\n')
	}
	slices.Sort(lines)
	return append(text, strings.Join(lines, "")...), nil
}

// recordInFolder locks the folder, so that two commands keep each other's lines.
func (l Ledger) recordInFolder(ctx context.Context, erased dataset.Erased, dataName string, modes filemodes.Modes) error {
	folder, err := os.Open(l.folder.String())
	if err != nil {
		return err
	}
	defer folder.Close() // which also unlocks it
	if err := lockFolder(ctx, folder); err != nil {
		return err
	}
	text, err := l.extendText(ctx, erased, dataName)
	if text == nil {
		return err
	}
	// Somebody may have opened the ledger to the readers of other data sets.
	if _, err := os.Stat(l.String()); err == nil {
		modes = filemodes.Of(l.String())
	}
	if err := atomicfile.WriteFile(l.String(), text, modes.File()); err != nil {
		return err
	}
	return modes.Apply(l.String())
}

// lockWait is how long a command waits for the lock. A writer holds it only for a moment, so
// whoever holds it longer is something else, such as flock(1) around the whole command.
const lockWait = 10 * time.Second

// lockFolder goes on without the lock if the file system has none.
func lockFolder(ctx context.Context, folder *os.File) error {
	for end := time.Now().Add(lockWait); time.Now().Before(end); {
		if !errors.Is(unix.Flock(int(folder.Fd()), unix.LOCK_EX|unix.LOCK_NB), unix.EWOULDBLOCK) {
			break
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(5 * time.Millisecond):
		}
	}
	return nil
}

// recordInBucket has no lock. It reads its lines back, and repeats them if another command has
// replaced the ledger meanwhile.
func (l Ledger) recordInBucket(ctx context.Context, erased dataset.Erased, dataName string) error {
	for range 5 {
		text, err := l.extendText(ctx, erased, dataName)
		if text == nil {
			return err
		}
		err = l.useStore(ctx, func(store checkpoints.Store) error { return checkpoints.WriteObject(ctx, store, l.name, text, false) })
		if err != nil {
			return err
		}
	}
	return errors.New("other commands keep replacing it")
}
