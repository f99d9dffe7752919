//go:build !lean

package importer_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/importer"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// tiedLog has one time. The ids of ann's items descend, and one of her rows is there twice.
const tiedLog = `user,time,item
ann,2024-01-01,e
bob,2024-01-01,a
ann,2024-01-01,d
ann,2024-01-01,c
ann,2024-01-01,e
cy,2024-01-01,b
cy,2024-01-01,a
ann,2024-01-01,b
ann,2024-01-01,a
`

func leaveOneOut(t *testing.T, log string) importer.Options {
	return importer.Options{
		Sources: []string{put(t, "log.csv", log)}, Out: filepath.Join(t.TempDir(), "shop"), Now: now, Split: importer.SplitLeaveOneOut,
	}
}

func TestLeaveOneOut(t *testing.T) {
	o := leaveOneOut(t, tiedLog)
	d := imported(t, o)
	all, err := d.OpenWithTargets(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer all.Close()
	spell := func(q dataset.Sequence) (ids string) {
		for _, item := range q.Item {
			id, _, _ := d.Item(int(item))
			ids += id
		}
		return ids
	}
	want := map[string]string{"ann": "edc edcba", "bob": "a a", "cy": "ba ba"}
	for u := range len(want) {
		if got, id := spell(d.User(u))+" "+spell(all.User(u)), d.User(u).ID; got != want[id] {
			t.Errorf("%s, without and with targets: %s, want %s", id, got, want[id])
		}
	}
	if text := d.Describe(); !strings.Contains(text, "1 of 3 users; 2 users have fewer") {
		t.Errorf("want the count of users without targets:\n%s", text)
	}
	more := importer.AddOptions{Options: importer.Options{Sources: o.Sources, Out: filepath.Join(t.TempDir(), "more")}}
	if _, err := importer.Add(t.Context(), dataset.Dir(o.Out), more); err == nil || !strings.Contains(err.Error(), "want a new import") {
		t.Errorf("add: %v", err)
	}

	// Other targets change the digest, and no file that a training reads.
	was, now := d.Meta(), imported(t, leaveOneOut(t, strings.Replace(tiedLog, "ann,2024-01-01,a", "ann,2024-06-01,d", 1))).Meta()
	if was.Digest == now.Digest || was.CutMS != now.CutMS {
		t.Errorf("digests %s and %s, cuts %d and %d", was.Digest, now.Digest, was.CutMS, now.CutMS)
	}
	for i, f := range was.Files {
		if f != now.Files[i] {
			t.Errorf("%s depends on a target", f.Name)
		}
	}
}

// DuckDB reads and stores a large file in several parts. Each user's rows are in all of them.
func TestLeaveOneOutKeepsOrderOfLargeFile(t *testing.T) {
	slowtest.Mark(t)
	const users, items = 1000, 1000
	var log strings.Builder
	log.WriteString("user,time,item\n")
	for row := range users * items {
		fmt.Fprintf(&log, "u%d,1700000000,%03d\n", row%users, items-1-row/users)
	}
	o := leaveOneOut(t, log.String())
	o.Threads = 4
	d := imported(t, o)
	for u := range users {
		for i, item := range d.User(u).Item {
			if int(item) != items-1-i {
				t.Fatalf("user %s: action %d has item %d, want %d", d.User(u).ID, i, item, items-1-i)
			}
		}
	}
}

func TestLeaveOneOutRefuses(t *testing.T) {
	for want, change := range map[string]func(*importer.Options){
		"want time or leave-one-out": func(o *importer.Options) { o.Split = "last" },
		"no cut":                     func(o *importer.Options) { o.Cut = importer.CutAtEnd },
		"no holdout":                 func(o *importer.Options) { o.Holdout = .1 },
		"no min-item-users":          func(o *importer.Options) { o.MinItemUsers = 5 },
		"at least 3 actions":         func(o *importer.Options) { o.Where = `"user" <> 'ann'` },
	} {
		o := leaveOneOut(t, tiedLog)
		change(&o)
		if _, err := importer.Import(t.Context(), o); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v; want %q", err, want)
		}
	}
}
