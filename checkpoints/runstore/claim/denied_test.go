package claim

import (
	"context"
	"errors"
	"fmt"
	"io"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/object"
	"github.com/ringleader-dev/ringleader/internal/place"
)

// deniedStore answers each read with an error.
type deniedStore struct {
	object.Store
	answer error
}

func (s deniedStore) Open(context.Context, string) (io.ReadCloser, error) { return nil, s.answer }

// TestDeniedClaim: a claim that may not be read is not taken for none. A worker that may not list
// gets both kinds of error, also for a store without a claim, and must be able to take that one.
func TestDeniedClaim(t *testing.T) {
	unlisted := fmt.Errorf("%w, or %w", object.ErrNotExist, object.ErrDenied)
	for name, c := range map[string]struct {
		claim        string
		answer       error
		check, taken error
	}{
		"unreadable":                {ofAda, object.ErrDenied, ErrUnreadable, ErrUnreadable},
		"unreadable, and no list":   {ofAda, unlisted, nil, ErrUnreadable},
		"none, and no list allowed": {"", unlisted, nil, nil},
	} {
		stores := t.TempDir()
		store, bo := deniedStore{newStore(t, stores+"/run", c.claim), c.answer}, Person{Name: "bo", Limited: true}
		g := Guard{
			Person: bo, Stores: place.Of(stores), IsCheckpoint: checkpoints.IsDir, List: listFolder,
			Open: func(context.Context, string) (object.Store, error) { return store, nil },
		}
		for _, named := range []Places{{Store: stores + "/run"}, {Resume: stores + "/run"}, {Start: stores + "/run"}, {Data: stores + "/run"}} {
			if _, err := g.Check(t.Context(), named); !errors.Is(err, c.check) {
				t.Errorf("%s, %+v: %v; want %v", name, named, err, c.check)
			}
		}
		taking := Taking{Person: bo, Claim: Claim{Holder: Holder{Owner: "bo"}, Job: "second"}, Fits: func() (bool, error) { return true, nil }}
		if err := taking.Take(t.Context(), store); !errors.Is(err, c.taken) {
			t.Errorf("%s: take: %v; want %v", name, err, c.taken)
		}
		if now, err := Read(t.Context(), store.Store); err != nil || (now.Owner == "bo") != (c.taken == nil) {
			t.Errorf("%s: the claim is %+v, error %v", name, now, err)
		}
	}
}
