//go:build !lean

package importer

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// requestOptions returns options for a log of two users over ten days, and impressions in three
// requests after the cut.
func requestOptions(t *testing.T, impressions string) Options {
	t.Helper()
	dir := t.TempDir()
	log := "user,time,item\n"
	for day := 1; day <= 10; day++ {
		log += fmt.Sprintf("ann,2024-01-%02d 12:00:00,a\nbob,2024-01-%02d 13:00:00,%s\n", day, day, []string{"a", "b"}[day%2])
	}
	for name, text := range map[string]string{"log.csv": log, "shown.csv": impressions} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o666); err != nil {
			t.Fatal(err)
		}
	}
	return Options{
		Sources: []string{filepath.Join(dir, "log.csv")}, Out: filepath.Join(dir, "out"), Cut: "2024-01-05", EvalDays: 5, Now: time.Date(2025, 1, 1, 0, 0, 0, 0, time.UTC),
		Requests: filepath.Join(dir, "shown.csv"), Labels: []string{"click"}, RankCut: "2024-01-08",
	}
}

const shown = `user,time,item,request,click
ann,2024-01-06 10:00:00,a,r1,1
ann,2024-01-06 10:00:00,b,r1,0
ann,2024-01-06 10:00:00,unknown,r1,0
bob,2024-01-07 09:00:00,a,r2,0
bob,2024-01-07 09:00:00,b,r2,1
ann,2024-01-09 10:00:00,a,r3,0
ann,2024-01-04 10:00:00,a,early,1
`

func TestImportRequests(t *testing.T) {
	o := requestOptions(t, shown)
	m, err := Import(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	if r := m.Ranking; r.Requests != 3 || r.Impressions != 6 || r.TrainRequests != 2 || r.Interests != 1 || r.UserNames() != "pinnersage" {
		t.Fatalf("ranking %+v: want 3 requests with 6 impressions, 2 of them for training", r)
	}
	if bad := dataset.Check(t.Context(), dataset.Dir(o.Out)); bad != nil {
		t.Errorf("problems %v", bad)
	}
}

// writeFile writes another file of impressions beside the first, and returns its path.
func writeFile(o *Options, text string) string {
	path := strings.TrimSuffix(o.Requests, ".csv") + "-other.csv"
	if err := os.WriteFile(path, []byte(text), 0o666); err != nil {
		panic(err)
	}
	return path
}

func TestLongRequestsOutsideTheWindowAreAccepted(t *testing.T) {
	o := requestOptions(t, shown+"ann,2024-01-01 10:00:00,b,early,0\nbob,2024-01-02 10:00:00,a,r2,0\n")
	m, err := Import(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	if r := m.Ranking; r.Requests != 3 || r.Impressions != 6 || countStored(r) != 9 {
		t.Errorf("ranking %+v: want 3 requests with 6 impressions, and 3 impressions outside", r)
	}
}

func countStored(r *dataset.Ranking) (n int64) {
	for _, day := range r.Archive.Days {
		n += day.Impressions
	}
	return n
}

func TestLongRequestsOfVisitorsAreAccepted(t *testing.T) {
	lines := strings.Split(strings.NewReplacer("r1", "1", "r3", "1").Replace(shown), "\n")[1:]
	guest := strings.NewReplacer("ann,", "guest,").Replace(strings.Join(lines, "\n"))
	o := requestOptions(t, shown+guest)
	if _, err := Import(t.Context(), o); err != nil {
		t.Fatal(err)
	}
}

func TestImportRequestsRefuses(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	for name, c := range map[string]struct {
		change func(*Options)
		want   string
	}{
		"no labels":     {func(o *Options) { o.Labels = nil }, "labels: 0 given: want the names of 1 to 16 columns"},
		"unknown label": {func(o *Options) { o.Labels = []string{"buy"} }, `column "buy" is missing; there are user, time, item, request, click`},
		"cut too early": {func(o *Options) { o.RankCut = "2024-01-04" }, "rank-cut 2024-01-04T00:00:00Z: want a time after the cut"},
		"odd time":      {func(o *Options) { o.Requests = writeFile(o, "user,time,item,click\nann,noon,a,1\n") }, `time: 1 of 1 rows have a time that cannot be read, such as "noon"`},
		"odd label":     {func(o *Options) { o.Requests = writeFile(o, "user,time,item,click\nann,2024-01-06,a,perhaps\n") }, `labels: 1 of 1 rows have a value in click that is no label, such as "perhaps"`},
		"other ids": {func(o *Options) {
			o.Requests = writeFile(o, strings.NewReplacer("ann", "Eve", "bob", "Joe").Replace(shown))
		}, `7 impressions have an unknown user, such as "Eve"`},
		"one request":    {func(o *Options) { o.Requests = writeFile(o, strings.NewReplacer("r1", "1", "r3", "1").Replace(shown)) }, `in requests that last longer than a day, such as "1"`},
		"nothing to use": {func(o *Options) { o.RankCut = "2024-01-09 11:00" }, "6 impressions for training"},
	} {
		t.Run(name, func(t *testing.T) {
			o := requestOptions(t, shown)
			c.change(&o)
			if _, err := Import(t.Context(), o); err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %v, want %s", err, c.want)
			}
		})
	}
}

// TestRequestsAsWritten reads the same impressions with times, labels and ids as other programs
// write them.
func TestRequestsAsWritten(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	o := requestOptions(t, shown)
	want, err := Import(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	for name, write := range map[string]*strings.Replacer{
		"an offset":             strings.NewReplacer(" 10:00:00", "T12:00:00+02:00", " 09:00:00", "T11:00:00+02:00"),
		"US dates":              strings.NewReplacer("2024-01-06", "1/6/2024", "2024-01-07", "1/7/2024", "2024-01-09", "1/9/2024", "2024-01-04", "1/4/2024"),
		"labels as words":       strings.NewReplacer(",1\n", ",true\n", ",0\n", ",false\n"),
		"missing labels":        strings.NewReplacer(",0\n", ",NaN\n"),
		"blanks around the ids": strings.NewReplacer("ann,", "ann ,", ",a,", ", a,"),
	} {
		o := requestOptions(t, write.Replace(shown))
		if name == "US dates" { // both orders fit, so the format of the log decides
			log, err := os.ReadFile(o.Sources[0])
			if err != nil {
				t.Fatal(err)
			}
			log = regexp.MustCompile(`2024-01-(..)`).ReplaceAll(log, []byte("01/$1/2024"))
			if err := os.WriteFile(o.Sources[0], log, 0o666); err != nil {
				t.Fatal(err)
			}
			o.TimeFormat = "%m/%d/%Y"
		}
		if m, err := Import(t.Context(), o); err != nil || m.Digest != want.Digest {
			t.Errorf("%s: digest %s, %v; want %s", name, m.Digest, err, want.Digest)
		}
	}
}
