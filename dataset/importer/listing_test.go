//go:build !lean

package importer_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/importer"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// numberOf returns the number of an item, which must be in the catalogue.
func (s shop) numberOf(t *testing.T, id string) int32 {
	t.Helper()
	for i := range s.Meta().Items {
		if have, _, _ := s.Item(i); have == id {
			return int32(i)
		}
	}
	t.Fatalf("item %q is not in the catalogue", id)
	return 0
}

// shopRow returns one action at the start of a day.
func shopRow(user string, day int, item, kind string) string {
	return fmt.Sprintf("%s,%d,%s,%s,1,home,\n", user, firstDay+day*daySeconds, item, kind)
}

func startOfDayMS(day int) int64 { return int64(firstDay+day*daySeconds) * 1000 }

func TestEntryTimes(t *testing.T) {
	first := importShop(t, shopOptions(t, shopRows(0, 8)))
	listed := importer.AddOptions{Options: importer.Options{Items: put(t, "items.csv", "item,title\nsoon,tea\nuntouched,tea\n")}}
	second := first.mustAdd(t, shopHeader+shopRows(8, 10)+shopRow("c1", 9, "sold", "buy")+shopRow("c1", 10, "s1", "buy"), listed)
	third := second.mustAdd(t, shopHeader+shopRow("c2", 8, "sold", "view")+shopRow("c2", 11, "soon", "buy"), importer.AddOptions{})
	sample, err := third.OpenSample(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer sample.Close()
	for _, c := range []struct {
		data *dataset.Dataset
		id   string
		day  int
	}{
		{second.Dataset, "sold", 9}, {second.Dataset, "soon", 10},
		{third.Dataset, "sold", 8}, {third.Dataset, "soon", 10}, {sample, "untouched", 10},
	} {
		if ms, known := c.data.EnteredMS(third.numberOf(t, c.id)); !known || ms != startOfDayMS(c.day) {
			t.Errorf("%s entered at %d (known: %t), want day %d", c.id, ms, known, c.day)
		}
	}
	if _, known := third.EnteredMS(int32(first.Meta().Items - 1)); known {
		t.Error("an item of the import has an entry time")
	}
	if first.ListingKey() != "" || second.ListingKey() == third.ListingKey() || sample.ListingKey() != third.ListingKey() {
		t.Errorf("keys %q, %q, %q, and of the sample %q", first.ListingKey(), second.ListingKey(), third.ListingKey(), sample.ListingKey())
	}
}

func (s shop) retiredIDs() string {
	var ids []string
	for _, item := range s.RetiredItems() {
		id, _, _ := s.Item(int(item))
		ids = append(ids, id)
	}
	slices.Sort(ids)
	return strings.Join(ids, " ")
}

func TestOnlyTheFlagRestoresAnItem(t *testing.T) {
	slowtest.Mark(t)
	grown := importShop(t, shopOptions(t, shopRows(0, 8))).mustAdd(t, "", importer.AddOptions{})
	retired := grown.mustAdd(t, "", importer.AddOptions{RetireItems: put(t, "ids", "\ufeffs1\r\n\r\n\"s2\"\n s1 \n17.0")})
	if retired.retiredIDs() != "s1 s2" || retired.Meta().Digest != grown.Meta().Digest || retired.ListingKey() == grown.ListingKey() {
		t.Errorf("retired: %q; want s1 and s2, the same digest and another key", retired.retiredIDs())
	}
	if notes := strings.Join(retired.Meta().Import, "\n"); !strings.Contains(notes, `1 of 3 ids of the option retire-items are not in the catalogue, such as "17.0"`) {
		t.Errorf("no note about the unknown id:\n%s", notes)
	}
	o := importer.AddOptions{RetireItems: put(t, "ids", "s2"), RestoreItems: put(t, "empty", "")}
	o.Items = put(t, "items.csv", "item,title\ns1,tea\n17,tea\n")
	later := retired.mustAdd(t, shopHeader+shopRows(8, 9)+shopRow("c1", 9, "s1", "buy"), o)
	if ms, _ := later.RetiredMS(later.numberOf(t, "s2")); later.retiredIDs() != "17 s1 s2" || ms != grown.Meta().LastMS {
		t.Errorf("a day later: %q, s2 since %d", later.retiredIDs(), ms)
	}
	whole, err := importer.WriteWhole(t.Context(), later.Dataset, t.TempDir(), later.Meta().CutMS)
	if err != nil || whole.ListingKey() != later.ListingKey() {
		t.Errorf("the copy with late items has another listing: %v", err)
	}
	if got := later.mustAdd(t, "", importer.AddOptions{RestoreItems: put(t, "ids", "s1\n17.0\nnone")}).retiredIDs(); got != "s2" {
		t.Errorf("after restoring: %q", got)
	}

	for _, s := range []shop{grown, retired} {
		if err := os.RemoveAll(filepath.Join(s.dir, dataset.GrowthDir)); err != nil {
			t.Fatal(err)
		}
		bare, err := dataset.Open(t.Context(), dataset.Dir(s.dir), t.TempDir())
		if (err == nil) != (s == grown) {
			t.Errorf("a copy without growth/ and with the retired items %q: %v", s.retiredIDs(), err)
		}
		if err == nil {
			defer bare.Close()
		}
	}
}

func TestBadListsOfIDs(t *testing.T) {
	slowtest.Mark(t)
	s := importShop(t, shopOptions(t, shopRows(0, 8)))
	var all string
	for i := range 100 {
		all += fmt.Sprintf("s%d\nc%[1]d\n", i)
	}
	for want, o := range map[string]importer.AddOptions{
		"want at least one to recommend": {RetireItems: put(t, "ids", all)},
		"want at least one to remain":    {EraseUsers: put(t, "ids", all)},
		`both list "s1"`:                 {RetireItems: put(t, "ids", "s1"), RestoreItems: put(t, "ids", "s1")},
		"with one id on each line":       {EraseUsers: put(t, "ids", "\xff\xfec\x001\x00")},
		"no such file":                   {RestoreItems: filepath.Join(t.TempDir(), "none")},
	} {
		if _, err := s.add(t, "", o); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
}

// The erased users have the first and the last action, and actions outside the catalogue. The
// judge is a log that never had them.
func TestErasedUsersNeverReturn(t *testing.T) {
	theirs := shopRow("Secret", -1, "s1", "buy") + shopRow("Secret", 8, "s1", "buy") + shopRow("Secret", 3, "unsold", "view") +
		shopRow("987654321", 3, "unsold", "view")
	others := shopRows(0, 8) + shopRow("c1", 3, "unsold", "view")
	got := importShop(t, shopOptions(t, others+theirs))
	want := importShop(t, shopOptions(t, others))
	o := importer.AddOptions{EraseUsers: put(t, "ids", "Secret\n987654321.0\nSecret2\n")}
	theirs += shopRow("Secret2", 8, "s1", "buy") + shopRow("987654321.00", 8, "s1", "buy")
	for _, day := range []string{"", shopRows(8, 9) + shopRow("secret", 8, "s1", "buy")} {
		got = got.mustAdd(t, shopHeader+day+theirs, o)
		want = want.mustAdd(t, shopHeader+day, importer.AddOptions{})
		o.EraseUsers = ""
		if !slices.Equal(got.actions(), want.actions()) || got.Meta().CutMS != want.Meta().CutMS {
			t.Error("the actions or the cut differ from those of a log without the erased users")
		}
		late, err := got.ReadLate(t.Context())
		if err != nil || got.Meta().Growth.LateActions != want.Meta().Growth.LateActions {
			t.Fatalf("late actions: %+v, %v", late, err)
		}
		text := fmt.Sprint(late, got.Meta())
		for _, f := range got.Meta().Growth.Files {
			file, err := os.ReadFile(filepath.Join(got.dir, f.Name))
			if err != nil {
				t.Fatal(err)
			}
			text += string(file)
		}
		if strings.Contains(text, "Secret") || strings.Contains(text, "987654321") {
			t.Error("a file has an erased id")
		}
	}
}
