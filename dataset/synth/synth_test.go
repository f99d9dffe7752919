package synth_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/synth"
)

func TestSameOptionsSameBytes(t *testing.T) {
	a, b := t.TempDir(), t.TempDir()
	first, err := synth.Write(a, synth.Options{})
	if err != nil {
		t.Fatal(err)
	}
	second, err := synth.Write(b, synth.Options{})
	if err != nil {
		t.Fatal(err)
	}
	if first.Digest != second.Digest {
		t.Errorf("digests %s and %s", first.Digest, second.Digest)
	}
	for _, f := range append(first.Files, dataset.File{Name: dataset.MetaName}) {
		x, errX := os.ReadFile(filepath.Join(a, f.Name))
		y, errY := os.ReadFile(filepath.Join(b, f.Name))
		if errX != nil || errY != nil || string(x) != string(y) {
			t.Errorf("%s differs (%v, %v)", f.Name, errX, errY)
		}
	}
	other, err := synth.Write(t.TempDir(), synth.Options{Seed: 1})
	if err != nil {
		t.Fatal(err)
	}
	if other.Digest == first.Digest {
		t.Error("another seed has the same digest")
	}
}

func TestEveryShapeIsSound(t *testing.T) {
	for name, o := range map[string]synth.Options{
		"default": {}, "plain": {Plain: true}, "tiny": {Users: 2, Items: 5, Actions: 2, Holdout: -1}, "no ties": {Ties: -1},
	} {
		dir := t.TempDir()
		if _, err := synth.Write(dir, o); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		for _, err := range dataset.Check(context.Background(), dataset.Dir(dir)) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestRefusesImpossibleOptions(t *testing.T) {
	for name, o := range map[string]synth.Options{"users": {Users: -1}, "topics": {Items: 3}, "dim": {Dim: 2}, "days": {Days: 5}, "actions": {Actions: 1}} {
		if _, err := synth.Write(t.TempDir(), o); err == nil {
			t.Errorf("%s: no error", name)
		}
	}
}

func TestLogIsAFunctionOfItsSize(t *testing.T) {
	var logs []string
	for _, name := range []string{"a", "b"} {
		path := filepath.Join(t.TempDir(), name)
		if err := synth.WriteLog(path, 1000); err != nil {
			t.Fatal(err)
		}
		raw, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		logs = append(logs, string(raw))
	}
	if logs[0] != logs[1] {
		t.Error("two logs of 1000 actions differ")
	}
}

func TestVisits(t *testing.T) {
	var digests []string
	for range 2 {
		dir := t.TempDir()
		m, err := synth.WriteVisits(dir, synth.Visits{Users: 20})
		if err != nil {
			t.Fatal(err)
		}
		for _, err := range dataset.Check(t.Context(), dataset.Dir(dir)) {
			t.Error(err)
		}
		// 20 users come on 60 % of 10 days, with 2 to 4 requests, and then of 4 days, with one.
		if r := m.Ranking; r.TrainRequests < 240 || r.TrainRequests > 480 || r.Requests-r.TrainRequests < 24 || r.Requests-r.TrainRequests > 72 {
			t.Errorf("%d requests, %d for training", r.Requests, r.TrainRequests)
		}
		digests = append(digests, m.Digest)
	}
	if digests[0] != digests[1] {
		t.Errorf("digests %s", digests)
	}
}

// openRequests writes a data set with ranking requests of each user, and opens all of the data set.
func openRequests(t *testing.T, dir string, requests int) (dataset.Meta, *dataset.Dataset) {
	t.Helper()
	m, err := synth.Write(dir, synth.Options{Requests: requests})
	if err != nil {
		t.Fatal(err)
	}
	d, err := dataset.OpenAll(t.Context(), dataset.Dir(dir), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := d.Close(); err != nil {
			t.Error(err)
		}
	})
	return m, d
}

// TestCutRequests checks the copy whose rankers are judged on the last days before the evaluation.
func TestCutRequests(t *testing.T) {
	from, to := t.TempDir(), filepath.Join(t.TempDir(), "cut")
	m, d := openRequests(t, from, 20)
	if _, err := dataset.CutRequests(t.Context(), d, from, to, m.CutMS); err == nil {
		t.Error("no error for a cut without requests before it")
	}
	half := m.CutMS + (m.Ranking.CutMS-m.CutMS)/2
	cut, err := dataset.CutRequests(t.Context(), d, from, to, half)
	if err != nil {
		t.Fatal(err)
	}
	for _, err := range dataset.Check(t.Context(), dataset.Dir(to)) {
		t.Error(err)
	}
	// Of 20 evenly spread requests of a user, 10 are before the first cut, and 5 of them train.
	if r := cut.Ranking; r.Requests != 200*10 || r.UntilMS != m.Ranking.CutMS || r.TrainRequests != (200-cut.HeldoutUsers)*5 {
		t.Errorf("%d requests, %d for training, until %d", r.Requests, r.TrainRequests, r.UntilMS)
	}
}

// TestAddRepresentation checks the copy with more user vectors, and then damages the vectors of the
// items in the same space.
func TestAddRepresentation(t *testing.T) {
	from, to := t.TempDir(), filepath.Join(t.TempDir(), "more")
	m, d := openRequests(t, from, 4)
	zeros := func(rows int) dataset.Vectors {
		return dataset.Vectors{Rows: rows, Cols: 2, Data: make([]float32, 2*rows)}
	}
	flat := &dataset.Representation{Name: "flat", Users: zeros(m.Ranking.Requests), Items: zeros(m.ForRanker().Items)}
	more, err := dataset.AddRepresentation(t.Context(), d, to, flat)
	if err != nil || more.Ranking.UserNames() != "pinnersage, flat" {
		t.Fatalf("the copy has the vectors %s, %v", more.Ranking.UserNames(), err)
	}
	if problems := dataset.Check(t.Context(), dataset.Dir(to)); len(problems) > 0 {
		t.Errorf("problems %v", problems)
	}
	if err := os.Truncate(filepath.Join(to, "requests", "flat.safetensors"), 100); err != nil {
		t.Fatal(err)
	}
	if problems := dataset.Check(t.Context(), dataset.Dir(to)); len(problems) != 1 || !strings.Contains(problems[0].Error(), "flat.safetensors: truncated") {
		t.Errorf("problems %v; want that the item vectors are truncated", problems)
	}
}
