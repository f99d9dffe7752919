//go:build !lean

package importer_test

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/mem"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/erasures"
	"github.com/ringleader-dev/ringleader/dataset/importer"
	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

func (s shop) nameLedger() string { return erasures.Beside(s.dir, new(s.Meta()), nil).String() }

func TestARepairedDayKeepsLaterErasures(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	monday, day := importShop(t, shopOptions(t, shopRows(0, 8))), shopHeader+shopRows(8, 9)+shopRow("c2", 8, "s1", "buy")
	whole := monday.mustAdd(t, day, importer.AddOptions{})
	if _, err := monday.add(t, "no,log\n1,2\n", importer.AddOptions{EraseUsers: put(t, "ids", "c3")}); err == nil {
		t.Fatal("a wrong log was added")
	}
	tuesday := monday.mustAdd(t, day, importer.AddOptions{EraseUsers: put(t, "ids", "c2"), RetireItems: put(t, "ids", "s3")})
	repaired := monday.mustAdd(t, day, importer.AddOptions{})
	want := slices.DeleteFunc(whole.actions(), func(row string) bool { return strings.HasPrefix(row, "c2 ") })
	if !slices.Equal(repaired.actions(), want) || len(want) == len(whole.actions()) || repaired.Meta().Digest != tuesday.Meta().Digest {
		t.Errorf("%d actions; want the %d of the other users", len(repaired.actions()), len(want))
	}
	if retired := repaired.RetiredItems(); len(retired) > 0 {
		t.Errorf("the ledger has retired %v", retired)
	}
	if again := monday.mustAdd(t, day, importer.AddOptions{Repeated: dataset.Erased{}}); again.Meta().Digest != whole.Meta().Digest {
		t.Error("the check of an earlier result has applied a later erasure")
	}

	other := shopOptions(t, shopRows(0, 7))
	other.Out = filepath.Join(filepath.Dir(monday.dir), "other")
	if n := new(importShop(t, other).mustAdd(t, day, importer.AddOptions{}).Meta()).ErasedUsers(); n != 0 {
		t.Errorf("another import in the folder has %d erased users", n)
	}
	writeText(t, monday.nameLedger(), "# the line is deleted\n")
	if undone := monday.mustAdd(t, day, importer.AddOptions{}); undone.Meta().Digest != whole.Meta().Digest {
		t.Error("the user stays erased without a line in the ledger")
	}
	writeText(t, monday.nameLedger(), "\nc2\n")
	_, err := monday.add(t, day, importer.AddOptions{})
	wantError(t, err, `line 2 begins with "c2"`)
}

// rootDir is a data set that claims to be the root of a bucket.
type rootDir struct{ dataset.Dir }

func (rootDir) URL() string { return "s3://old" }

func TestAnErasureNeedsALedger(t *testing.T) {
	t.Parallel()
	old, bucket := importShop(t, shopOptions(t, shopRows(0, 8))), mem.New()
	erase := func(to string, waivers ...string) error {
		o := importer.AddOptions{EraseUsers: put(t, "ids", "c2")}
		o.Out, o.CopiedTo, o.Now, o.Waivers = filepath.Join(t.TempDir(), "next"), to, now, objection.OfFlags(waivers)
		o.OpenStore = func(context.Context, string) (checkpoints.Store, error) { return bucket, nil }
		_, err := importer.Add(t.Context(), rootDir{dataset.Dir(old.dir)}, o)
		if _, missing := os.Stat(o.Out); (missing == nil) != (err == nil) {
			t.Errorf("the folder gives %v after %v", missing, err)
		}
		return err
	}
	expectObjection(t, erase("s3://new"), "unrecorded-erasure")
	wantError(t, erase("s3://new", "unrecorded-erasure"), "")
	wantError(t, erase("s3://new/tuesday"), "")
	text, err := checkpoints.ReadObject(t.Context(), bucket, filepath.Base(old.nameLedger()), 1<<10)
	// printf id:c2 | sha256sum
	if wantError(t, err, ""); !strings.Contains(string(text), "\n3233a4d232c23d3f06a7ab03e776535bde4a633484567ca0bdeb97ddf5d3a3d7 ") {
		t.Errorf("the ledger has:\n%s", text)
	}
}
