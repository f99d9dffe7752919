package written

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"go.uber.org/goleak"
	"golang.org/x/sync/errgroup"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/mem"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// TestAnnouncedFilesAreListed announces more files than fit into one list, from several goroutines,
// and looks for each as soon as its call has returned.
func TestAnnouncedFilesAreListed(t *testing.T) {
	store, w := mem.New(), NewWriter("a")
	var calls errgroup.Group
	calls.SetLimit(8)
	for i := range 2*entriesInList + 9 {
		calls.Go(func() error {
			name := fmt.Sprint("outputs/", i)
			err := w.Announce(t.Context(), store, name, 7)
			lists, unread := Read(t.Context(), store)
			if !slices.Equal(lists.Writers(name, 7), []string{"a"}) || lists.Writers(name, 8) != nil {
				t.Errorf("%s is listed by %q, and with another size by %q", name, lists.Writers(name, 7), lists.Writers(name, 8))
			}
			return errors.Join(err, unread)
		})
	}
	if err := calls.Wait(); err != nil {
		t.Fatal(err)
	}
	if files, _ := store.List(t.Context(), ""); len(files) < 2 || len(files) > 3 {
		t.Errorf("%d lists; want 2 or 3", len(files))
	}
}

func TestFailureAndDamage(t *testing.T) {
	const part, manifest = "step-00000001-00112233/index.json", "step-00000001-00112233/manifest.json"
	ctx, store, a := t.Context(), mem.New(), NewWriter("a")
	store.Refuse("put", checkpoints.ErrUnavailable)
	for range 2 { // a failed attempt must not count as done
		if err := a.Announce(ctx, store, part, 1); !errors.Is(err, checkpoints.ErrUnavailable) {
			t.Fatalf("while the store is away: %v", err)
		}
	}
	store.Inject(nil)
	err := errors.Join(a.Announce(ctx, store, part, 1), NewWriter("b").Announce(ctx, store, part, 1))
	store.Set(Dir+"/notes.txt", []byte("no list"))
	lists, unread := Read(ctx, store)
	if writers := slices.Sorted(slices.Values(lists.Writers(manifest, 2))); errors.Join(err, unread) != nil || !slices.Equal(writers, []string{"a", "b"}) {
		t.Errorf("the checkpoint is listed by %q, errors %v, %v; want a and b", writers, err, unread)
	}
	store.Set(a.name, store.Bytes(a.name)[:20])
	if _, err := Read(ctx, store); !errors.Is(err, checkpoints.ErrCorrupt) {
		t.Errorf("a list that is cut: %v", err)
	}
}
