//go:build !lean

package importer_test

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset/importer"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

func (s shop) catalogue() string {
	var ids []string
	for i := range s.Meta().Items {
		id, _, _ := s.Item(i)
		ids = append(ids, id)
	}
	slices.Sort(ids)
	return strings.Join(ids, " ")
}

// TestOneRuleForTheCatalogue: an import and a day after it take the items of one import of both.
func TestOneRuleForTheCatalogue(t *testing.T) {
	slowtest.Mark(t)
	const (
		header  = "user,time,item,kind\n"
		history = "a,2024-01-01,x,buy\nb,2024-01-01,x,buy\na,2024-01-02,fraud,report\nb,2024-01-02,slow,report\na,2024-01-03,x,buy\n"
		day     = "a,2024-01-04,slow,buy\nb,2024-01-04,spam,report\nb,2024-01-05,x,buy\n"
	)
	var vectors string
	for i, id := range strings.Fields("x fraud slow spam unsold") {
		vectors += fmt.Sprintf("%s;[1, %d]\n", id, i)
	}
	items := put(t, "items.csv", "item,title\nx,tea\nunsold,green tea\n")
	for _, c := range []struct {
		o    importer.Options
		want string
	}{
		{importer.Options{}, "slow x"},
		{importer.Options{MinItemUsers: 2}, "x"},
		{importer.Options{Items: items, ItemText: []string{"title"}}, "slow x"},
		{importer.Options{AllItems: true}, "fraud slow spam x"},
		{importer.Options{AllItems: true, Items: items, ItemText: []string{"title"}}, "fraud slow spam unsold x"},
		{importer.Options{AllItems: true, Vectors: put(t, "v.csv", "id;vector\n"+vectors)}, "fraud slow spam unsold x"},
	} {
		open := func(rows string) shop {
			o := c.o
			o.Sources, o.Out, o.Cut = []string{put(t, "log.csv", header+rows)}, t.TempDir(), importer.CutAtEnd
			o.Action, o.Positive = "kind", []string{"buy"}
			return importShop(t, o)
		}
		added, once := open(history).mustAdd(t, header+day, importer.AddOptions{}), open(history+day)
		if added.catalogue() != c.want || once.catalogue() != c.want || added.Meta().Actions != once.Meta().Actions {
			t.Errorf("%+v: added %q with %d actions, imported %q with %d; want %q",
				c.o, added.catalogue(), added.Meta().Actions, once.catalogue(), once.Meta().Actions, c.want)
		}
	}
}

func TestDayWithoutActions(t *testing.T) {
	slowtest.Mark(t)
	o := shopOptions(t, shopRows(0, 5))
	o.Where, o.Duration = "secs < 100 AND time > 5", "secs / 2"
	s := importShop(t, o).mustAdd(t, "", importer.AddOptions{})
	for name, c := range map[string]struct{ text, refusal string }{
		"names.csv":     {shopHeader, ""},
		"blank.csv":     {shopHeader + "\n,,,,,,\n", ""},
		"filtered.csv":  {shopHeader + "x,1705900000,s1,buy,100,home,\n", ""},
		"empty.csv":     {"", ""},
		"newline.csv":   {"\ufeff\r\n \n", ""},
		"pandas.csv":    {"\"\"\n", ""},
		"newline.jsonl": {"\n", ""},
		"_SUCCESS":      {"", ""},
		"_temporary":    {"", "the folder has no files"},
		"empty.jsonl":   {"", ""},
		"list.json":     {"[]\n", ""},
		"nameless.csv":  {"x,1705900000,s1,buy,1,home,tea\n", "no such column"},
		"broken.csv":    {shopHeader + "x,1705900000\n", "1 broken lines"},
	} {
		day := importer.Options{Sources: []string{put(t, name, c.text)}, SkipBad: true}
		if name[0] == '_' {
			day.Sources[0] = filepath.Dir(day.Sources[0])
		}
		next, err := s.add(t, "", importer.AddOptions{Options: day})
		if (err != nil) != (c.refusal != "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("%s: %v; want %q", name, err, c.refusal)
		} else if err == nil && next.Meta().Digest != s.Meta().Digest {
			t.Errorf("%s has changed the data set", name)
		}
	}
}

func TestAddNamesRewrittenIDs(t *testing.T) {
	slowtest.Mark(t)
	const header = "user;time;item;kind;page\n"
	s := importShop(t, importer.Options{
		Sources: []string{put(t, "log.csv", header+"1234500;2024-01-01;2500;buy;home\nAnn;2024-01-02;2500;buy;home\nann;2024-01-02;2500;buy;home\n")},
		Out:     t.TempDir(), Cut: importer.CutAtEnd, Action: "kind", Surface: "page",
	})
	for row, want := range map[string]string{
		"1,234,500;%s;2500;buy;home":           "users",
		"12,34,500;%s;2500;buy;home":           "users",
		"1.234.500,00;%s;2500;buy;home":        "users",
		"1\u00a0234\u00a0500;%s;2500;buy;home": "users",
		"1234500.0;%s;2500;buy;home":           "users",
		"1234500,0;%s;2500;buy;home":           "users",
		"ann;%s;2'500;buy;home":                "items",
		"ann;%s;2.500;buy;home":                "items",
		"ann;%s;'2500;buy;home":                "items",
		"'ann;%s;2500;buy;home":                "users",
		`ann;%s;"=""2500""";buy;home`:          "items",
		"ann;%s;2500;Buy;home":                 "types",
		"ann;%s;2500;buy;HOME":                 "surfaces",
		"12345,01;%s;25.00;buy;home":           "", // nor are Ann and ann named again
	} {
		var got string
		o := importer.Options{Log: func(line string) {
			if rest, ok := strings.CutPrefix(line, "alike: "); ok {
				got += strings.Fields(rest)[0]
			}
		}}
		s.mustAdd(t, header+fmt.Sprintf(row, "2024-01-03")+"\n", importer.AddOptions{Options: o})
		if got != want {
			t.Errorf("%s: alike are %q, want %q", row, got, want)
		}
	}
}
