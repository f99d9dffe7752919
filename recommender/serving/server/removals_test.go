//go:build !lean

package server

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/erasures"
	"github.com/ringleader-dev/ringleader/dataset/importer"
	"github.com/ringleader-dev/ringleader/dataset/synth"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/proto/servingpb"
)

func writeSynthetic(t *testing.T, items int) string {
	dir := t.TempDir()
	_, err := synth.Write(dir, synth.Options{Users: 40, Items: items, Dim: 8, Actions: 20, Requests: 6})
	noError(t, err)
	return dir
}

func addToFolder(t *testing.T, dir string, o importer.AddOptions) string {
	t.Helper()
	o.Out = t.TempDir()
	_, err := importer.Add(t.Context(), dataset.Dir(dir), o)
	noError(t, err)
	return o.Out
}

func switchData(t *testing.T, s *server, d *dataset.Dataset) {
	t.Helper()
	s.NextEdition = func(context.Context) (*Edition, error) {
		return &Edition{Data: d, AsOfMS: d.Meta().LastMS, Model: newUntrainedModel(t, d), Done: func(error) {}}, nil
	}
	noError(t, s.loadNextEdition(t.Context()))
}

func nameItems(from, to int) (ids []string) {
	for i := from; i < to; i++ {
		ids = append(ids, fmt.Sprintf("item%05d", i))
	}
	return ids
}

func TestBlockedItemsFollowTheirFile(t *testing.T) {
	larger := openFolder(t, writeSynthetic(t, 70))
	file := writeText(t, "")
	s := newTestServer(t, func(o *Options) { o.BlockedItems = file })
	expect := func(when string, ids []string) {
		t.Helper()
		answer := mustRecommend(t, s, Request{User: "user000001", Count: 100})
		if got := slices.Sorted(slices.Values(answer.itemIDs())); !slices.Equal(got, ids) {
			t.Errorf("%s: %v; expected %v", when, got, ids)
		}
	}
	replace := func(lines ...string) error {
		noError(t, os.Rename(writeText(t, strings.Join(lines, "\r\n")), file))
		return s.readBlocked()
	}
	expect("with an empty file", nameItems(0, 60))
	noError(t, replace(nameItems(0, 60)...))
	expect("with every item", nil)
	noError(t, replace(nameItems(5, 80)...))
	expect("with unknown ids", nameItems(0, 5))
	if replace("item00001,sold out") == nil {
		t.Error("a file with two columns is accepted")
	}
	noError(t, os.Remove(file))
	if s.readBlocked() == nil {
		t.Error("a missing file is accepted")
	}
	expect("after two failures", nameItems(0, 5))
	switchData(t, s, larger)
	expect("with a larger catalogue", nameItems(0, 5))
	if _, err := newServer(t.Context(), s.Options); err == nil {
		t.Error("a server starts without the file")
	}
}

func TestBlockedItemsWithRanker(t *testing.T) {
	for _, ids := range [][]string{nameItems(3, 50), nameItems(0, 60)} {
		for _, candidates := range [][]string{nil, nameItems(0, 9)} {
			ask := func(file string, blocked []string) Response {
				s := newTestServer(t, func(o *Options) {
					o.Rankers = []*Model{newUntrainedRanker(t, o.Data)}
					o.BlockedItems = file
					if candidates != nil {
						o.Model = nil
					}
				})
				return mustRecommend(t, s, Request{User: "user000001", Surface: "home", Candidates: candidates, Blocked: blocked})
			}
			if got, expected := ask(writeText(t, strings.Join(ids, "\n")), nil), ask("", ids); !reflect.DeepEqual(got, expected) {
				t.Errorf("%+v; expected %+v", got, expected)
			}
		}
	}
}

func TestIndexFindsTheLastUnblockedItems(t *testing.T) {
	slowtest.Mark(t)
	s := serveData(t, openFolder(t, writeSynthetic(t, 8000)), func(o *Options) {
		o.Index = true
		o.BlockedItems = writeText(t, strings.Join(nameItems(0, 7990), "\n"))
	})
	got := mustRecommend(t, s, Request{User: "user000001"})
	if ids := slices.Sorted(slices.Values(got.itemIDs())); s.pool.Load().retriever.lists == 0 || !slices.Equal(ids, nameItems(7990, 8000)) {
		t.Errorf("%d lists give %v", s.pool.Load().retriever.lists, ids)
	}
}

func TestSkipActions(t *testing.T) {
	s := newTestServer(t, nil)
	c := s.catalogue
	user := s.Data.User(0)
	kind := c.meta.Types[user.Action[0]]
	sent := []Action{{Item: "item00059", Action: kind, Surface: c.firstSurface()}}
	var hidden []string
	for _, a := range append(listActions(c, &user), sent...) {
		if a.Action == kind {
			hidden = append(hidden, a.Item)
		}
	}
	expected := mustRecommend(t, s, Request{User: user.ID, Count: 60, Actions: sent, Blocked: hidden})
	request := readCall(&servingpb.RecommendRequest{User: user.ID, Count: 60, SkipActions: []string{kind}})
	request.Actions = sent
	if got := mustRecommend(t, s, *request); len(hidden) > len(user.Item) || !reflect.DeepEqual(got, expected) {
		t.Errorf("%v; expected %v, with items of other actions", got.itemIDs(), expected.itemIDs())
	}
	if w := send(s, "POST", "/v1/recommend", `{"actions": [], "skip_actions": ["typo"]}`, nil); w.Code != 400 || !strings.Contains(w.Body.String(), kind) {
		t.Errorf("an unknown type: status %d, %s", w.Code, w.Body)
	}
}

func TestDataWithoutItsErasedUsersIsRefused(t *testing.T) {
	erased := addToFolder(t, writeSynthetic(t, 60), importer.AddOptions{EraseUsers: writeText(t, "user000002")})
	s := serveData(t, openFolder(t, erased), func(*Options) {})
	noError(t, os.Remove(filepath.Join(erased, dataset.GrowthDir, "erased.bin")))
	if _, err := newServer(t.Context(), s.Options); err == nil || !strings.Contains(err.Error(), "erased users") {
		t.Errorf("%v; expected an error about the erased users", err)
	}
}

func TestForgottenRemovalsAreReported(t *testing.T) {
	item := writeText(t, "item00001")
	imported := writeSynthetic(t, 60)
	removed := addToFolder(t, imported, importer.AddOptions{RetireItems: item, EraseUsers: writeText(t, "user000002")})
	restored := addToFolder(t, removed, importer.AddOptions{RestoreItems: item})
	ledger := erasures.Beside(imported, new(openFolder(t, imported).Meta()), nil).String()
	noError(t, os.Remove(ledger)) // as if the next data set were in another folder
	otherUser := addToFolder(t, imported, importer.AddOptions{RetireItems: item, EraseUsers: writeText(t, "user000003")})
	noError(t, os.Remove(ledger))
	for name, c := range map[string]struct {
		from, to     string
		items, users float64
	}{
		"a removal":               {imported, removed, 0, 0},
		"a new import":            {removed, imported, 1, 1},
		"a different erasure":     {removed, otherUser, 0, 1},
		"the day after restoring": {removed, addToFolder(t, restored, importer.AddOptions{}), 0, 0},
		"an outdated restoration": {addToFolder(t, restored, importer.AddOptions{RetireItems: item}), restored, 1, 0},
	} {
		var log strings.Builder
		next := openFolder(t, c.to)
		s := serveData(t, openFolder(t, c.from), func(o *Options) { o.Log = slog.New(slog.NewTextHandler(&log, nil)) })
		switchData(t, s, next)
		items := testutil.ToFloat64(s.metrics.forgottenItems)
		users := testutil.ToFloat64(s.metrics.forgottenUsers)
		if items != c.items || users != c.users || strings.Count(log.String(), "WARN") != int(items+users) {
			t.Errorf("%s: %g items and %g users; expected %g and %g\n%s", name, items, users, c.items, c.users, &log)
		}
	}
}
