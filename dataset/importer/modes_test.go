//go:build !lean

package importer_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset/importer"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// findAccess returns the bits of the group and of others that any file below a folder has.
func findAccess(t *testing.T, dir string) (bits fs.FileMode) {
	t.Helper()
	wantError(t, filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil {
			bits |= info.Mode() & 0o077
		}
		return err
	}), "")
	return bits
}

func TestDataSetsAreAsPrivateAsTheirLogs(t *testing.T) {
	slowtest.Mark(t)
	defer syscall.Umask(syscall.Umask(0o022))
	for logMode, want := range map[fs.FileMode]fs.FileMode{0o600: 0, 0o640: 0o050, 0o666: 0o055} {
		o, lines := shopOptions(t, shopRows(0, 8)), ""
		o.Items, o.Log = put(t, "items.csv", "item,title\ns1,tea\n"), func(line string) { lines += line + "\n" }
		wantError(t, os.Chmod(o.Items, 0o600), "")
		wantError(t, os.Chmod(o.Sources[0], logMode), "")
		s := importShop(t, o)
		next := s.mustAdd(t, shopHeader+shopRows(8, 9), importer.AddOptions{EraseUsers: put(t, "ids", "c2")})
		if got, derived, ledger := findAccess(t, s.dir), findAccess(t, next.dir), findAccess(t, s.nameLedger()); got != want || derived != want || ledger != want&0o044 {
			t.Errorf("a log with %o gives access %o, then %o, and %o to the ledger; want %o", logMode, got, derived, ledger, want)
		}
		if strings.Contains(lines, "access: none") != (want != 0o055) {
			t.Errorf("a log with %o gives the lines:\n%s", logMode, lines)
		}
	}
}

func TestTheNextDataSetKeepsItsReadersGroup(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("choosing any group needs root")
	}
	const servers = 4711
	s := importShop(t, shopOptions(t, shopRows(0, 8)))
	wantError(t, os.Chmod(filepath.Join(s.dir, "dataset.json"), 0o644), "")
	wantError(t, os.Chmod(s.dir, 0o750), "")
	wantError(t, os.Chown(s.dir, -1, servers), "")
	info, err := os.Stat(s.mustAdd(t, "", importer.AddOptions{}).dir)
	if wantError(t, err, ""); info.Mode().Perm()&0o007 != 0 || info.Sys().(*syscall.Stat_t).Gid != servers {
		t.Errorf("the folder has the mode %v and the group %d", info.Mode(), info.Sys().(*syscall.Stat_t).Gid)
	}
}
