package bench

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/app/open"
)

func TestDataBenchmarks(t *testing.T) {
	data := filepath.Join(t.TempDir(), "data")
	i, err := MeasureImport(t.Context(), ImportOptions{Actions: 200_000, Out: data})
	if err != nil {
		t.Fatal(err)
	}
	s, err := MeasureShare(t.Context(), ShareOptions{Data: data, Workers: 8})
	if err != nil {
		t.Fatal(err)
	}
	if i.Users == 0 || i.CPUSeconds <= 0 || s.Fetched == 0 || s.Fetched >= s.Bytes || s.Bytes != i.Bytes || s.Cache == 0 {
		t.Errorf("%+v, %+v: want that a worker reads a part of the data", i, s)
	}
	var text strings.Builder
	if err := i.Print(&text); err != nil || !strings.Contains(text.String(), "200000") {
		t.Errorf("printed %q, %v", text.String(), err)
	}
	if _, err := MeasureImport(t.Context(), ImportOptions{Actions: 5}); err == nil || !strings.Contains(err.Error(), "allowed: ") {
		t.Errorf("import of 5 actions: %v, want the allowed numbers", err)
	}
	if _, err := MeasureShare(t.Context(), ShareOptions{Workers: 25}); err == nil || !strings.Contains(err.Error(), "allowed: ") {
		t.Errorf("25 workers: %v, want the allowed numbers", err)
	}
}

func TestGenerateData(t *testing.T) {
	o := GenerateOptions{Out: filepath.Join(t.TempDir(), "data"), Users: 20, Items: 50, Actions: 10, Days: 60, Dim: 24, Requests: 3}
	r, err := GenerateData(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	meta, err := open.Opener{}.ReadDataMeta(t.Context(), o.Out)
	if err != nil {
		t.Fatal(err)
	}
	if meta.Digest != r.Digest || meta.Users != 20 || meta.Items != 50 || meta.Ranking == nil || meta.Ranking.Requests != 60 {
		t.Errorf("wrote %+v, and reported %+v: want 20 users, 50 items and 60 requests", meta, r)
	}
}
