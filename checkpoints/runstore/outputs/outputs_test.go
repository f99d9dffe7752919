package outputs

import (
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/file"
	"github.com/ringleader-dev/ringleader/checkpoints/mem"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/claim"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/written"
	"github.com/ringleader-dev/ringleader/internal/atomicfile"
)

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// TestNames: a name is refused, or it comes back from the list and lies one folder deep.
func TestNames(t *testing.T) {
	parts := []string{"a", "é", "/", "/", ".", "..", "%", "%2F", "%2E", " ", "\\", "\n", "\xff", claim.FileName, strings.Repeat("x", 126)}
	random := rand.New(rand.NewPCG(1, 2))
	for range 3000 {
		name, store := "", mem.New()
		for range random.IntN(5) {
			name += parts[random.IntN(len(parts))]
		}
		err := Put(t.Context(), store, name, strings.NewReader(""), 0)
		if _, missing := Open(t.Context(), store, name); err != nil {
			if IsName(name) || !errors.Is(missing, checkpoints.ErrNotExist) {
				t.Fatalf("%q: put: %v; open: %v", name, err, missing)
			}
			continue
		}
		files, _ := List(t.Context(), store)
		object := nameObject(name)
		if len(files) != 1 || files[0].Name != name || !filepath.IsLocal(name) || strings.Count(object, "/") != 1 || object == Dir+"/"+claim.FileName {
			t.Fatalf("%q: object %q, list %v", name, object, files)
		}
	}
}

// TestTrimAndSweep: the job's oldest files make room, a person's file stays, and what a dead writer
// has left is in no list.
func TestTrimAndSweep(t *testing.T) {
	dir := t.TempDir()
	noError(t, os.Mkdir(filepath.Join(dir, Dir), 0o777))
	unfinished := atomicfile.TempPrefix + "x"
	for age, name := range []string{unfinished, "a", "b", "c", "new", "mine"} {
		path, at := filepath.Join(dir, Dir, name), time.Now().Add(-time.Duration(age+1)*time.Minute)
		noError(t, errors.Join(os.WriteFile(path, nil, 0o666), os.Truncate(path, MaxBytes/2), os.Chtimes(path, at, at)))
	}
	store, err := file.Open(dir)
	noError(t, err)
	list := written.NewWriter("job")
	for _, name := range []string{"a", "b", "c", "new"} {
		noError(t, list.Announce(t.Context(), store, nameObject(name), MaxBytes/2))
	}
	if origins, err := ReadOrigins(t.Context(), store); err != nil || origins.MayReplace("mine") || !origins.MayReplace("a") || !origins.MayReplace("z") {
		t.Errorf("origins %v, %v; want that all names but mine may be written", origins, err)
	}
	removed, err := Trim(t.Context(), store, func(name string) bool { return name == "new" })
	if err != nil || !slices.Equal(removed, []string{"c", "b"}) {
		t.Errorf("removed %q, %v; want c and b", removed, err)
	}
	Sweep(t.Context(), store)
	if left, _ := os.ReadDir(filepath.Join(dir, Dir)); len(left) != 3 {
		t.Errorf("left %v; want a, mine and new", left)
	}
}

// TestTrimInACopy: the files' times are the reverse of the order in which the job wrote them.
func TestTrimInACopy(t *testing.T) {
	dir := t.TempDir()
	store, err := file.Open(dir)
	noError(t, err)
	for age, name := range []string{"b", "d", "a", "c"} {
		update, err := BeginUpdate(t.Context(), store, 1, []string{name})
		noError(t, err)
		noError(t, Put(t.Context(), store, name, strings.NewReader(""), 0))
		path, at := filepath.Join(dir, Dir, name), time.Now().Add(-time.Duration(age)*time.Hour)
		noError(t, errors.Join(os.Truncate(path, MaxBytes/2), os.Chtimes(path, at, at)))
		noError(t, update.Finish(t.Context(), map[string]int64{name: MaxBytes / 2}, nil))
	}
	removed, err := Trim(t.Context(), store, func(string) bool { return false })
	if err != nil || !slices.Equal(removed, []string{"b", "d"}) {
		t.Errorf("removed %q, %v; want b and d", removed, err)
	}
}
