//go:build !lean

package recommend

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/importer"
	"github.com/ringleader-dev/ringleader/internal/progress"
	"github.com/ringleader-dev/ringleader/recommender/serving"
	"github.com/ringleader-dev/ringleader/worker/device/devices"
)

func writeText(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "text.csv")
	noError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func addData(t *testing.T, data string, o importer.AddOptions) string {
	t.Helper()
	o.Out = t.TempDir()
	_, err := importer.Add(t.Context(), dataset.Dir(data), o)
	noError(t, err)
	return o.Out
}

func embedTowers(t *testing.T, run, data, out string, full bool) *serving.Report {
	t.Helper()
	o := EmbedOptions{Checkpoint: run, Data: data, Out: out, AsOf: "end", PartUsers: 32, TowersOnly: true, Full: full, Device: devices.DeviceOptions{Name: "cpu"}}
	r, err := Embed(t.Context(), opener, o, io.Discard, progress.New(io.Discard, false, time.Now))
	noError(t, err)
	return r
}

// openEditions opens the first edition of a server. Tests change its options to name other places.
func openEditions(t *testing.T, run, data, embeddings string) *editions {
	t.Helper()
	o := &ServeOptions{Checkpoint: run, Data: data, Embeddings: embeddings, AsOf: "end", TowersOnly: true}
	e := &editions{opener: opener, options: o, warn: io.Discard}
	noError(t, e.openFirst(t.Context()))
	t.Cleanup(func() { noError(t, e.current.close()) })
	return e
}

func mustSwitch(t *testing.T, e *editions) {
	t.Helper()
	next, err := e.loadNext(t.Context())
	if next == nil {
		t.Fatalf("the server does not switch: %v", err)
	}
	next.Done(nil)
}

// halfCopy truncates the first file that matches a pattern, and returns what completes it.
func halfCopy(t *testing.T, pattern ...string) (complete func()) {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(pattern...))
	noError(t, err)
	file, err := os.ReadFile(paths[0])
	noError(t, err)
	noError(t, os.Truncate(paths[0], int64(len(file)/2)))
	return func() { noError(t, os.WriteFile(paths[0], file, 0o600)) }
}

func TestHalfCopiedModelAndEmbeddings(t *testing.T) {
	data, run := untrainedRun(t)
	out := t.TempDir()
	embedTowers(t, run, data, out, false)
	s := openEditions(t, run, data, out).current.model
	checkpoint := writeNextState(t, run, run)
	completeEmbeddings := halfCopy(t, out, embedTowers(t, run, data, out, true).Generation, "items.safetensors")
	completeModel := halfCopy(t, checkpoint, "model*.safetensors")
	var told strings.Builder
	s.warn = &told
	expect := func(want string) {
		t.Helper()
		m, err := s.loadNext(t.Context())
		noError(t, err)
		got := "nothing"
		if m != nil {
			got = fmt.Sprintf("step %d, stored items: %t", m.Step, m.Items != nil)
		}
		if got != want {
			t.Fatalf("%s, want %s", got, want)
		}
	}
	expect("nothing")
	expect("nothing")
	if strings.Count(told.String(), "skipped checkpoint") != 1 {
		t.Errorf("want one attempt at unchanged files:\n%s", &told)
	}
	completeModel()
	expect("step 2, stored items: false")
	expect("nothing")
	completeEmbeddings()
	expect("step 2, stored items: true")
	expect("nothing")
}

func TestHalfCopiedDataAndRun(t *testing.T) {
	data, run := untrainedRun(t)
	e := openEditions(t, run, data, "")
	e.options.Data = addData(t, data, importer.AddOptions{Options: importer.Options{Items: writeText(t, "item,title\nnew,tea\n"), ItemText: []string{"title"}}})
	e.options.Checkpoint = t.TempDir()
	entries := filepath.Join(e.options.Data, dataset.GrowthDir, dataset.EnteredName)
	noError(t, os.Rename(entries, entries+".part"))
	for _, complete := range []func(){
		halfCopy(t, writeNextState(t, run, e.options.Checkpoint), "model*.safetensors"),
		halfCopy(t, e.options.Data, dataset.VectorsName),
	} {
		for _, wantError := range []bool{true, false} { // unchanged files are read once
			if next, err := e.loadNext(t.Context()); next != nil || (err != nil) != wantError {
				t.Fatalf("%v, %v; want an error: %t", next, err, wantError)
			}
		}
		complete()
	}
	mustSwitch(t, e)
	noError(t, os.Rename(entries+".part", entries))
	mustSwitch(t, e)
	if _, known := e.current.Data.EnteredMS(60); !known {
		t.Error("the server has not read the entry times")
	}
}

func TestRetirementsAloneAreAChange(t *testing.T) {
	data, run := untrainedRun(t)
	data = addData(t, data, importer.AddOptions{})
	var most string
	for item := range 50 {
		most += fmt.Sprintf("item%05d\n", item)
	}
	retired := addData(t, data, importer.AddOptions{RetireItems: writeText(t, most)})
	out := t.TempDir()
	before := embedTowers(t, run, data, out, false)
	e := openEditions(t, run, data, out)
	noError(t, os.RemoveAll(data))
	noError(t, os.Rename(retired, data))
	mustSwitch(t, e)
	if len(e.current.Data.RetiredItems()) != 50 || e.current.Model.Items != nil {
		t.Error("want 50 retired items, and no use of the embeddings from before")
	}
	after := embedTowers(t, run, data, out, false)
	if after.Data != before.Data || after.Generation == before.Generation || !after.Current || after.RetiredItems != 50 || after.Kept != after.Users {
		t.Errorf("%+v, before: %+v", after, before)
	}
	if m, err := e.current.model.loadNext(t.Context()); m == nil || m.Items == nil {
		t.Errorf("the server does not take the new embeddings: %v", err)
	}
}

func TestEmbedAfterErasingTheLastUser(t *testing.T) {
	data, run := untrainedRun(t)
	d, closeData, err := opener.OpenAllData(t.Context(), data)
	noError(t, err)
	defer func() { noError(t, closeData()) }()
	var last string
	for u := range d.Users() {
		if q := d.User(u); slices.Contains(q.TimeMS, d.Meta().LastMS) {
			last = q.ID
		}
	}
	out := t.TempDir()
	users := embedTowers(t, run, data, out, false).Users
	for i, id := range []string{d.User(0).ID, last} {
		data = addData(t, data, importer.AddOptions{EraseUsers: writeText(t, id)})
		r := embedTowers(t, run, data, out, false)
		if !r.Current || r.Users != users-1-i || id != last && r.Kept != r.Users {
			t.Errorf("without %s: %+v", id, r)
		}
		for _, f := range r.Files { // they are not compressed
			file, err := os.ReadFile(filepath.Join(out, r.Generation, f.Name))
			if err != nil || bytes.Contains(file, []byte(id)) {
				t.Errorf("%s has %s: %v", f.Name, id, err)
			}
		}
	}
}
