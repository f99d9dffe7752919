//go:build !lean

package importer_test

import (
	"fmt"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/importer"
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
