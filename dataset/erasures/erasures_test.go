package erasures

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"go.uber.org/goleak"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/filemodes"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestWritersKeepEachOthersLines(t *testing.T) {
	folder, link := t.TempDir(), filepath.Join(t.TempDir(), "current")
	imported := &dataset.Meta{Digest: "0123456789abcdef0123"}
	if err := os.Mkdir(filepath.Join(folder, "import"), 0o777); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(filepath.Join(folder, "import"), link); err != nil {
		t.Fatal(err)
	}
	want := dataset.Erased{}
	var writers sync.WaitGroup
	for day := range 8 {
		name := fmt.Sprint("day\n", day)
		own := dataset.Erased{sha256.Sum256([]byte(name)): true, sha256.Sum256(nil): true}
		maps.Copy(want, own)
		ledger := Beside(filepath.Join(folder, name), &dataset.Meta{Digest: "other", Origin: imported.Digest}, nil)
		writers.Go(func() {
			if err := ledger.Record(t.Context(), own, name, filemodes.Modes{}); err != nil {
				t.Error(err)
			}
		})
	}
	writers.Wait()
	if got, err := Beside(link, imported, nil).Read(t.Context(), nil); err != nil || !maps.Equal(got, want) {
		t.Errorf("%d users, %v; want %d", len(got), err, len(want))
	}
}

func TestOnlyABucketsRefusalIsNoError(t *testing.T) {
	for _, cause := range []error{checkpoints.ErrDenied, checkpoints.ErrUnavailable} {
		open := func(context.Context, string) (checkpoints.Store, error) { return nil, cause }
		notes := 0
		_, err := Beside("s3://shop/monday", &dataset.Meta{}, open).Read(t.Context(), func(string) { notes++ })
		if isDenied := errors.Is(cause, checkpoints.ErrDenied); (err == nil) != isDenied || (notes == 1) != isDenied {
			t.Errorf("%v gives %v and %d notes", cause, err, notes)
		}
	}
}
