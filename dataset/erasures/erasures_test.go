package erasures

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"go.uber.org/goleak"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/mem"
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

// unreadableBucket refuses every object, whether it exists or not.
type unreadableBucket struct {
	checkpoints.Store
	listErr error
}

func (unreadableBucket) Open(context.Context, string) (io.ReadCloser, error) {
	return nil, checkpoints.ErrDenied
}

func (unreadableBucket) Stat(context.Context, string) (checkpoints.Info, error) {
	return checkpoints.Info{}, checkpoints.ErrDenied
}

func (b unreadableBucket) List(ctx context.Context, prefix string) ([]checkpoints.Info, error) {
	if b.listErr != nil {
		return nil, b.listErr
	}
	return b.Store.List(ctx, prefix)
}

func TestListingTellsARefusedLedgerFromAMissingOne(t *testing.T) {
	for _, c := range []struct {
		object        string
		listErr, want error
		notes         int
	}{
		{"erased-users-abc.txt", nil, checkpoints.ErrDenied, 0},
		{"erased-users-abc.txt.old", nil, nil, 0},
		{"erased-users-other.txt", nil, nil, 0},
		{"erased-users-abc.txt", checkpoints.ErrDenied, nil, 1},
		{"erased-users-abc.txt", checkpoints.ErrUnavailable, checkpoints.ErrUnavailable, 0},
	} {
		bucket := unreadableBucket{mem.New(), c.listErr}
		if err := checkpoints.WriteObject(t.Context(), bucket.Store, c.object, []byte(header), false); err != nil {
			t.Fatal(err)
		}
		open := func(context.Context, string) (checkpoints.Store, error) { return bucket, nil }
		notes := 0
		_, err := Beside("s3://shop/monday", &dataset.Meta{Digest: "abc"}, open).Read(t.Context(), func(string) { notes++ })
		if !errors.Is(err, c.want) || notes != c.notes {
			t.Errorf("%+v gives %v and %d notes", c, err, notes)
		}
	}
}
