//go:build !lean

package server

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/importer"
	"github.com/ringleader-dev/ringleader/dataset/synth"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/proto/servingpb"
	"github.com/ringleader-dev/ringleader/recommender/scoring"
)

func openFolder(t *testing.T, dir string) *dataset.Dataset {
	t.Helper()
	d, err := dataset.OpenAll(t.Context(), dataset.Dir(dir), t.TempDir())
	noError(t, err)
	t.Cleanup(func() { noError(t, d.Close()) })
	return d
}

func serveData(t *testing.T, d *dataset.Dataset, change func(*Options)) *server {
	t.Helper()
	return newTestServer(t, func(o *Options) {
		o.Data = d
		o.AsOfMS = d.Meta().LastMS
		o.Model = newUntrainedModel(t, d)
		change(o)
	})
}

func writeText(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "text.csv")
	noError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func TestFirstVisitorGetsThePopularList(t *testing.T) {
	for _, s := range []*server{newTestServer(t, nil), newRankingServer(t)} {
		c := s.catalogue
		r := Request{Surface: c.surfaces[0], Actions: []Action{{Item: "none", Action: c.meta.Types[0], Surface: c.firstSurface()}}}
		want := mustRecommend(t, s, r)
		want.Unknown = nil
		for _, user := range []string{"", "new"} {
			got := mustRecommend(t, s, Request{User: user, Surface: r.Surface, Actions: []Action{}})
			if !got.Popular || !reflect.DeepEqual(got, want) {
				t.Errorf("user %q: %+v, want %+v", user, got, want)
			}
		}
		got, err := servingpb.NewRecommendServiceClient(dialServer(t, s)).Recommend(t.Context(), &servingpb.RecommendRequest{Surface: r.Surface})
		if err != nil || got.String() != writeCall(&want).String() {
			t.Errorf("over gRPC: %v, %v", got, err)
		}
	}
}

// One row in another spelling makes the import rename all users, items, surfaces and types.
func TestRequestsInTheSpellingOfTheLog(t *testing.T) {
	log := "user,time,item,kind,page\n1,1704067200,1,buy,1\n"
	for k := range 100 {
		log += fmt.Sprintf("%d.0,%d,%d.0,BUY,%d.0\n", k%7, 1704067200+k*9000, k%11, k%2)
	}
	o := importer.Options{Sources: []string{writeText(t, log)}, Out: t.TempDir(), Action: "kind", Positive: []string{"buy"}, Surface: "page"}
	_, err := importer.Import(t.Context(), o)
	noError(t, err)
	s := serveData(t, openFolder(t, o.Out), func(*Options) {})
	ask := func(ending, kind string) Response {
		return mustRecommend(t, s, Request{
			User: "2" + ending, Actions: []Action{{Item: "3" + ending, Action: kind, Surface: "1" + ending}},
			Candidates: []string{"4" + ending, "5" + ending}, Blocked: []string{"5" + ending},
		})
	}
	if got, want := ask(".0", "BUY"), ask("", "buy"); !reflect.DeepEqual(got, want) || !slices.Equal(got.itemIDs(), []string{"4"}) {
		t.Errorf("%+v, want %+v", got, want)
	}
}

// retireTwoThirds returns a data set, the same one with retired items, and their ids.
func retireTwoThirds(t *testing.T, items int) (before, after *dataset.Dataset, ids []string) {
	t.Helper()
	dir := t.TempDir()
	_, err := synth.Write(dir, synth.Options{Users: 20, Items: items, Dim: 8, Actions: 20})
	noError(t, err)
	add := func(ids []string) *dataset.Dataset {
		o := importer.AddOptions{RetireItems: writeText(t, strings.Join(ids, "\n")), Options: importer.Options{Out: t.TempDir(), Name: "shop"}}
		_, err := importer.Add(t.Context(), dataset.Dir(dir), o)
		noError(t, err)
		return openFolder(t, o.Out)
	}
	for i := range items {
		if i%3 > 0 {
			ids = append(ids, fmt.Sprintf("item%05d", i))
		}
	}
	return add(nil), add(ids), ids
}

func TestRetiringEqualsBlocking(t *testing.T) {
	before, after, ids := retireTwoThirds(t, 60)
	known, err := scoring.NewCatalogue(before, before.Meta().LastMS)
	noError(t, err)
	network, err := scoring.FitNetwork(t.Context(), before, 1)
	noError(t, err)
	learned, err := scoring.NewLearned(before, network, before.Meta().LastMS)
	noError(t, err)
	const user = "user000001"
	some := []string{"item00000", "item00001", "item00003"}
	for name, change := range map[string]func(*Options){
		"towers": func(*Options) {},
		"terms": func(o *Options) {
			o.Scoring = known
			o.Model.Terms = &scoring.Terms{Next: 1, Related: 1, Trend: 1}
		},
		"learned": func(o *Options) { o.Model.Learned = learned },
	} {
		blocking := serveData(t, before, change)
		retiring := serveData(t, after, change)
		withFile := serveData(t, before, func(o *Options) {
			change(o)
			o.BlockedItems = writeText(t, strings.Join(ids, "\n"))
		})
		for _, r := range []Request{
			{User: user, Explain: true}, {User: user, Count: 60}, {User: user, SkipSeen: true},
			{Actions: []Action{}}, {Actions: []Action{}, Count: 60},
			{User: user, Candidates: some}, {User: user, Allowed: ids}, {User: user, Interests: []string{"topic0", "topic1"}},
		} {
			got := mustRecommend(t, retiring, r)
			if filed := mustRecommend(t, withFile, r); !reflect.DeepEqual(filed, got) {
				t.Errorf("%s, with a file of blocked items: %+v; expected %+v", name, filed, got)
			}
			r.Blocked = ids
			if want := mustRecommend(t, blocking, r); !reflect.DeepEqual(got, want) {
				t.Errorf("%s: %+v, want %+v", name, got, want)
			}
		}
		page := send(retiring, "GET", "/?find=thing", "", nil).Body.String()
		offers := func(id string) bool { return strings.Contains(page, "add="+id) }
		if !offers(some[0]) || slices.ContainsFunc(ids, offers) {
			t.Errorf("%s: want only items that are not retired on the page:\n%s", name, page)
		}
	}
}

func TestIndexHasNoRetiredItem(t *testing.T) {
	slowtest.Mark(t)
	_, after, ids := retireTwoThirds(t, 24000)
	s := serveData(t, after, func(o *Options) { o.Index = true })
	got := mustRecommend(t, s, Request{User: "user000001", Count: 100})
	isRetired := func(id string) bool { return slices.Contains(ids, id) }
	if s.pool.Load().retriever.lists == 0 || len(got.Items) != 100 || slices.ContainsFunc(got.itemIDs(), isRetired) {
		t.Errorf("%d lists give %v", s.pool.Load().retriever.lists, got.itemIDs())
	}
}
