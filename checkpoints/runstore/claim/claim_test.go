package claim

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"sync"
	"sync/atomic"
	"testing"

	"go.uber.org/goleak"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/file"
	"github.com/ringleader-dev/ringleader/internal/object"
	"github.com/ringleader-dev/ringleader/internal/place"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func openFolder(_ context.Context, url string) (object.Store, error) { return file.Open(url) }

func listFolder(ctx context.Context, url string) (names []string, _ error) {
	store, err := file.Open(url)
	if err != nil {
		return nil, err
	}
	defer store.Close()
	files, err := store.List(ctx, "")
	for _, f := range files {
		names = append(names, f.Name)
	}
	return names, err
}

func newStore(t *testing.T, dir, claim string) checkpoints.Store {
	store, err := file.Open(dir)
	if err == nil && claim != "" {
		err = checkpoints.WriteObject(t.Context(), store, FileName, []byte(claim), false)
	}
	if err != nil {
		t.Fatal(err)
	}
	return store
}

const ofAda = `{"owner":"ada","queue":"ads","job":"first","ancestors":[{"owner":"eve","queue":"ads"}]}` + "\n"

// TestWorkerKnowsOnlyClaims checks places as a worker does, without a record of jobs.
func TestWorkerKnowsOnlyClaims(t *testing.T) {
	top := t.TempDir()
	for dir, claim := range map[string]string{"/stores/team/a": ofAda, "/out/side": ofAda, "/stores/bad": "{", "/other": "[]"} {
		newStore(t, top+dir, claim)
	}
	bob, mate := Person{"bob", true, "feed"}, Person{"bob", true, "ads"}
	for _, c := range []struct {
		Person
		store, resume string
		allowed       bool
		ancestors     int
	}{
		{bob, "/stores/team/b", "/out/side", true, 0}, {bob, "/other/run", "", true, 0},
		{bob, "/stores/team", "", false, 0}, {bob, "/stores/team/a/b/c", "", false, 0},
		{bob, "/out", "", false, 0}, {bob, "/out/side/b", "", false, 0}, {mate, "/stores/team/a", "", false, 0},
		{bob, "/stores/b", "/stores/team", false, 0}, {mate, "/stores/b", "/stores/team/a/step-00000001-0123abcd", true, 2},
		{bob, "/stores/bad", "", false, 0}, {bob, "/stores/b", "/stores/bad", false, 0},
		{Person{"ada", true, ""}, "/stores/b", "/stores/team/a", true, 1}, {Person{Name: "root"}, "/stores/bad", "/stores/team/a", true, 2},
	} {
		named := Places{Store: top + c.store}
		if c.resume != "" {
			named.Resume = top + c.resume
		}
		v, err := Guard{
			Person: c.Person, Stores: place.Of(top + "/stores"), Open: openFolder, List: listFolder, IsCheckpoint: checkpoints.IsDir,
		}.Check(t.Context(), named)
		if IsRefusal(err) == c.allowed || c.allowed && (err != nil || len(v.Ancestors) != c.ancestors) {
			t.Errorf("%+v: %+v, %v", c, v, err)
		}
	}
}

func TestTake(t *testing.T) {
	const ofNext = `{"owner":"ada","job":"next"}` + "\n"
	errOther := errors.New("other checkpoints")
	for _, c := range []struct {
		name, before string
		Person
		guest, fits  bool
		fitsErr, err error
		after        string
	}{
		{"new", "", Person{"ada", true, ""}, false, true, nil, nil, ofNext},
		{"next job", ofAda, Person{"ada", true, ""}, false, true, nil, nil, `{"owner":"ada","job":"next","ancestors":[{"owner":"eve","queue":"ads"}]}` + "\n"},
		{"next job, not opened", ofAda, Person{"ada", true, ""}, false, false, nil, nil, ofAda},
		{"next job, with another digest", ofAda, Person{"ada", true, ""}, false, true, errOther, errOther, ofAda},
		{"same job", ofNext, Person{"ada", true, ""}, false, true, errOther, nil, ofNext},
		{"teammate", ofAda, Person{"bob", true, "ads"}, false, true, nil, ErrForeign, ofAda},
		{"administrator", ofAda, Person{Name: "root"}, false, true, nil, nil, ofAda},
		{"administrator, in a store of an earlier version", "", Person{Name: "root"}, true, true, nil, nil, ""},
		{"damaged", "{", Person{"ada", true, ""}, false, true, nil, ErrForeign, "{"},
	} {
		store := newStore(t, t.TempDir(), c.before)
		taking := Taking{c.Person, Claim{Holder: Holder{Owner: c.Name}, Job: "next"}, c.guest, func() (bool, error) { return c.fits, c.fitsErr }}
		err := taking.Take(t.Context(), store)
		if after, _ := checkpoints.ReadObject(t.Context(), store, FileName, maxSize); !errors.Is(err, c.err) || string(after) != c.after {
			t.Errorf("%s: %v, claim %s; want %v, %s", c.name, err, after, c.err, c.after)
		}
	}
}

// TestOneOfManyTakesAStore: all have seen that the store has no claim before one of them writes.
func TestOneOfManyTakesAStore(t *testing.T) {
	store := newStore(t, t.TempDir(), "")
	var looked, ended sync.WaitGroup
	var winners atomic.Int32
	looked.Add(8)
	for i := range 8 {
		ended.Go(func() {
			own := Claim{Holder: Holder{Owner: fmt.Sprint(i)}, Job: fmt.Sprint("job-", i)}
			fits := func() (bool, error) { looked.Done(); looked.Wait(); return true, nil }
			err := Taking{Person: Person{own.Owner, true, ""}, Claim: own, Fits: fits}.Take(t.Context(), store)
			if err == nil {
				winners.Add(1)
			}
			if stored, _ := Read(t.Context(), store); reflect.DeepEqual(stored, own) == errors.Is(err, ErrForeign) {
				t.Errorf("person %d: %v, and the claim is %v", i, err, stored)
			}
		})
	}
	if ended.Wait(); winners.Load() != 1 {
		t.Errorf("%d people have got the store", winners.Load())
	}
}
