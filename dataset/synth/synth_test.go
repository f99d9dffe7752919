package synth_test

import (
	"context"
	"os"
	"path/filepath"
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

// TestRequests checks the window: of 20 evenly spread requests of a user, 10 train.
func TestRequests(t *testing.T) {
	dir := t.TempDir()
	m, err := synth.Write(dir, synth.Options{Requests: 20})
	if err != nil {
		t.Fatal(err)
	}
	for _, err := range dataset.Check(t.Context(), dataset.Dir(dir)) {
		t.Error(err)
	}
	if r := m.Ranking; r.Requests != 200*20 || r.TrainRequests != (200-m.HeldoutUsers)*10 {
		t.Errorf("%d requests, %d for training", r.Requests, r.TrainRequests)
	}
}
