package atomicfile

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"
)

// TestOneWriterWinsWithoutHardLinks lets the first placements fail as on file systems that lack
// them.
func TestOneWriterWinsWithoutHardLinks(t *testing.T) {
	all := placements
	t.Cleanup(func() { placements = all })
	for lacking := 1; lacking < len(all); lacking++ {
		placements = slices.Clone(all)
		for i := range lacking {
			placements[i] = func(*os.Root, string, string) error { return syscall.EPERM }
		}
		dir, errs := t.TempDir(), make([]error, 8)
		var writers sync.WaitGroup
		for i := range errs {
			writers.Go(func() {
				errs[i] = Write(filepath.Join(dir, "x"), 0o600, true, func(w io.Writer) error {
					_, err := fmt.Fprint(w, i)
					return err
				})
			})
		}
		writers.Wait()
		winner := slices.Index(errs, nil)
		for i, err := range errs {
			if i != winner && !errors.Is(err, fs.ErrExist) {
				t.Errorf("without %d placements, writer %d: %v, want fs.ErrExist", lacking, i, err)
			}
		}
		wantFiles(t, dir, map[string]string{"x": fmt.Sprint(winner)})
	}
}
