package checkpoints_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/mem"
)

// TestRunKeepsItsFirstDataFiles: a list is replaced only while its run has no checkpoint.
func TestRunKeepsItsFirstDataFiles(t *testing.T) {
	ctx := t.Context()
	store := mem.New()
	record := func(run int, size, want int64) {
		t.Helper()
		errRecord := checkpoints.RecordDataFiles(ctx, store, run, []checkpoints.DataFile{{Path: "/a", Size: size}})
		got, errRead := checkpoints.ReadDataFiles(ctx, store, run)
		if err := errors.Join(errRecord, errRead); err != nil || len(got) != 1 || got[0].Size != want {
			t.Errorf("run %d has the files %v, %v; want one of %d bytes", run, got, err, want)
		}
	}
	record(1, 10, 10)
	record(1, 11, 11)
	if err := checkpoints.WriteObject(ctx, store, checkpoints.Dir(5, 1)+"/"+checkpoints.ManifestName, []byte("{}"), false); err != nil {
		t.Fatal(err)
	}
	record(2, 20, 20)
	record(2, 21, 21)
	record(1, 12, 11)
}

func TestWarningOfManyDataFiles(t *testing.T) {
	var recorded []checkpoints.DataFile
	for i := range 1000 {
		recorded = append(recorded, checkpoints.DataFile{Path: fmt.Sprint("/", i), Size: 8})
	}
	if got := checkpoints.CompareDataFiles(recorded[1:], recorded[:999]); got != nil {
		t.Errorf("a missing and a new file: %s", got)
	}
	now := slices.Clone(recorded)
	for i := range now {
		now[i].Modified++
	}
	now[700].Size++
	got := checkpoints.WarnOfDataChanges(checkpoints.CompareDataFiles(recorded, now))
	if !strings.Contains(got, ": /700 (9 bytes, was 8), /0 (") || !strings.Contains(got, " and 996 more.") {
		t.Errorf("want the resized file first, and a count of the others: %s", got)
	}
}
