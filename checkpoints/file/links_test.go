package file

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/storetest"
	"github.com/ringleader-dev/ringleader/internal/atomicfile"
)

const (
	stepDir  = "step-00000300-0123abcd"
	manifest = stepDir + "/" + checkpoints.ManifestName
)

// newVictim returns a directory of another user, with the files that a deletion of a checkpoint
// would look for.
func newVictim(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	old := time.Now().Add(-2 * atomicfile.StaleAfter)
	for _, name := range []string{checkpoints.ManifestName, "letter.txt", atomicfile.TempPrefix + "old"} {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.WriteFile(path, []byte("private"), 0o600), os.Chtimes(path, old, old)); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func wantUntouched(t *testing.T, victim string) {
	t.Helper()
	files, err := os.ReadDir(victim)
	if err != nil || len(files) != 3 {
		t.Fatalf("the other directory has %v, %v; want its 3 files", files, err)
	}
	for _, f := range files {
		if b, err := os.ReadFile(filepath.Join(victim, f.Name())); err != nil || string(b) != "private" {
			t.Errorf("%s holds %q, %v", f.Name(), b, err)
		}
	}
}

// TestLinksAreNotFollowed replaces the directory of a checkpoint by a link to another directory,
// outside and inside of the store. No operation reads, writes or deletes anything behind the link.
func TestLinksAreNotFollowed(t *testing.T) {
	for _, inside := range []bool{false, true} {
		s, victim := open(t, t.TempDir()), newVictim(t)
		if inside {
			moved := filepath.Join(s.dir, "victim")
			if err := os.Rename(victim, moved); err != nil {
				t.Fatal(err)
			}
			victim = moved
		}
		for link, target := range map[string]string{stepDir: victim, "file": filepath.Join(victim, "letter.txt")} {
			if err := os.Symlink(target, filepath.Join(s.dir, link)); err != nil {
				t.Fatal(err)
			}
		}
		if found, err := checkpoints.List(t.Context(), s, ""); err != nil || len(found) > 0 {
			t.Errorf("checkpoints %+v, %v; want none", found, err)
		}
		for _, name := range []string{manifest, "file"} {
			_, openErr := s.Open(t.Context(), name)
			_, statErr := s.Stat(t.Context(), name)
			if !errors.Is(openErr, checkpoints.ErrNotExist) || !errors.Is(statErr, checkpoints.ErrNotExist) {
				t.Errorf("open %s: %v; stat: %v; want ErrNotExist", name, openErr, statErr)
			}
		}
		if err := storetest.Put(t.Context(), s, manifest, nil, false); !errors.Is(err, checkpoints.ErrDenied) {
			t.Errorf("put behind a link: %v, want ErrDenied", err)
		}
		if err := checkpoints.Delete(t.Context(), s, stepDir); err != nil {
			t.Errorf("delete the linked checkpoint: %v", err)
		}
		if _, err := s.Sweep(t.Context(), stepDir+"/", time.Now()); err != nil {
			t.Errorf("sweep the linked checkpoint: %v", err)
		}
		if _, err := checkpoints.Collect(t.Context(), s, "", 1000, time.Now()); err != nil {
			t.Errorf("collect: %v", err)
		}
		if !inside {
			// inside, the old temporary file belongs to the store, and Collect has removed it
			wantUntouched(t, victim)
		} else if _, err := os.Stat(filepath.Join(victim, checkpoints.ManifestName)); err != nil {
			t.Error(err)
		}
	}
}

// TestLinkAppearsMeanwhile exchanges the directory of a checkpoint with a link, again and again,
// while the checkpoint is written and deleted.
func TestLinkAppearsMeanwhile(t *testing.T) {
	s, victim := open(t, t.TempDir()), newVictim(t)
	dir, link := filepath.Join(s.dir, stepDir), filepath.Join(s.dir, "link")
	if err := os.Symlink(victim, link); err != nil {
		t.Fatal(err)
	}
	stop, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		for {
			select {
			case <-stop:
				return
			default:
				// dir may be missing
				_ = unix.Renameat2(unix.AT_FDCWD, dir, unix.AT_FDCWD, link, unix.RENAME_EXCHANGE)
			}
		}
	}()
	// On a busy machine, the other goroutine may pause for all of the first attempts, with the link
	// in the directory's place.
	written := 0
	deadline := time.Now().Add(time.Minute)
	for attempt := 0; attempt < 300 || written == 0 && time.Now().Before(deadline); attempt++ {
		if storetest.Put(t.Context(), s, manifest, []byte("{}"), false) == nil {
			written++
		}
		_ = checkpoints.Delete(t.Context(), s, stepDir) // may meet the link
	}
	close(stop)
	<-stopped
	wantUntouched(t, victim)
	if written == 0 {
		t.Error("no write succeeded, so this test proves nothing")
	}
}

// TestOpenWithin checks that a store stays in its limit: by its path, and by links in that path,
// also if a link appears later.
func TestOpenWithin(t *testing.T) {
	limit, outside := t.TempDir(), t.TempDir()
	if err := os.Mkdir(filepath.Join(limit, "real"), 0o755); err != nil {
		t.Fatal(err)
	}
	for link, target := range map[string]string{"out": outside, "in": "real"} {
		if err := os.Symlink(target, filepath.Join(limit, link)); err != nil {
			t.Fatal(err)
		}
	}
	for dir, allowed := range map[string]bool{"new/store": true, "in": true, "": true, "out": false, "out/store": false, "../elsewhere": false} {
		s, err := OpenWithin(limit, filepath.Join(limit, dir))
		if err == nil {
			err = storetest.Put(t.Context(), s, "x", nil, false)
		}
		if (err == nil) != allowed || errors.Is(err, checkpoints.ErrUnavailable) {
			t.Errorf("store in %q: %v, allowed = %t", dir, err, allowed)
		}
	}
	s, err := OpenWithin(limit, filepath.Join(limit, "new", "store"))
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(os.Rename(filepath.Join(limit, "new"), filepath.Join(limit, "old")), os.Symlink(outside, filepath.Join(limit, "new"))); err != nil {
		t.Fatal(err)
	}
	if err := storetest.Put(t.Context(), s, "x", nil, false); err == nil {
		t.Error("a link that appeared later leads out of the limit")
	}
	if left, err := os.ReadDir(outside); err != nil || len(left) > 0 {
		t.Errorf("outside of the limit there is %v, %v", left, err)
	}
}

// TestImpossiblePathIsNoOutage: no one should wait for such a store, and a history that keeps only
// the beginning of the error has its cause.
func TestImpossiblePathIsNoOutage(t *testing.T) {
	dir := t.TempDir()
	if err := os.Symlink("loop", filepath.Join(dir, "loop")); err != nil {
		t.Fatal(err)
	}
	for name, cause := range map[string]error{strings.Repeat("k", 3000): unix.ENAMETOOLONG, "loop": unix.ELOOP, "a\x00b": unix.EINVAL} {
		for _, limit := range []string{"", dir} {
			s, err := OpenWithin(limit, filepath.Join(dir, name))
			if err == nil {
				err = storetest.Put(t.Context(), s, "x", nil, false)
			}
			if !errors.Is(err, checkpoints.ErrRefused) || !errors.Is(err, cause) || !strings.Contains(fmt.Sprintf("%.400v", err), cause.Error()) {
				t.Errorf("%.20q within %q: %.500v; want a refusal that begins with %q", name, limit, err, cause)
			}
		}
	}
}
