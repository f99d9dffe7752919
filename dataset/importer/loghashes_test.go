package importer

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset"
)

func TestLogOfAnEarlierVersionGetsAHash(t *testing.T) {
	const day, name = "2025-04-21", "2025-04-21.csv"
	a := &addition{old: &dataset.Meta{}, AddOptions: AddOptions{DailyLogs: t.TempDir(), Until: day}}
	g := &growth{
		rows:   &rowRecord{},
		say:    func(string, string, ...any) {},
		logs:   &addedLogs{From: day, Sizes: map[string]int64{name: 5}},
		hashes: logHashes{Actions: map[string]string{}},
	}
	for night, c := range []struct {
		content string
		read    int
	}{{"c1,s1", 0}, {"c1,s2", 1}, {"c1,s2", 0}} {
		if err := os.WriteFile(filepath.Join(a.DailyLogs, name), []byte(c.content), 0o600); err != nil {
			t.Fatal(err)
		}
		logs, err := a.chooseFromFolder(t.Context(), g, a.DailyLogs, g.logs, nil)
		if paths := listAdded(logs); err != nil || len(paths) != c.read {
			t.Errorf("night %d reads %v (error: %v), expected %d logs", night, paths, err, c.read)
		}
	}
}
