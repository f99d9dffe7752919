//go:build !lean

package importer

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
	_ "time/tzdata"

	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// TestCastsKeepZones compares casts of drawn times with Go's time zones.
func TestCastsKeepZones(t *testing.T) {
	db, err := openDatabase(t.Context(), t.TempDir(), &Options{Threads: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer db.close()
	random := rand.New(rand.NewPCG(1, 2))
	regions := []string{"Europe/Paris", "America/St_Johns", "Asia/Kolkata", "Australia/Sydney", "UTC"}
	casts := []string{"CAST(%s AS TIMESTAMP)", "%s::datetime", "TRY_CAST(%s AS TIMESTAMP(3))", "(SELECT %s::TIMESTAMP_NS)"}
	for range 60 {
		region, err := time.LoadLocation(regions[random.IntN(len(regions))])
		if err != nil {
			t.Fatal(err)
		}
		// Clocks change at night, and such times have two meanings.
		at := time.Date(2020, 1, 1+random.IntN(1500), 6+random.IntN(16), random.IntN(60), 0, 0, region)
		forms := []string{at.Format(time.DateTime) + " " + region.String(), at.Format(time.RFC3339), at.UTC().Format(time.DateTime)}
		cast := fmt.Sprintf(casts[random.IntN(len(casts))], "'"+forms[random.IntN(len(forms))]+"'")
		query, err := db.readQuery(t.Context(), "SELECT epoch_ms(CAST("+cast+" AS TIMESTAMP));")
		var ms int64
		if err == nil {
			err = db.QueryRow(t.Context(), query, &ms)
		}
		if err != nil || ms != at.UnixMilli() {
			t.Errorf("%s is %v (%v), want %v", cast, time.UnixMilli(ms).UTC(), err, at.UTC())
		}
	}
}

// TestOptionsKeepZones: the log has an action at 12:00 and at 13:00 UTC on each of ten days.
func TestOptionsKeepZones(t *testing.T) {
	slowtest.Mark(t)
	const paris = "CAST(time || ' Europe/Paris' AS TIMESTAMP)"
	for want, change := range map[string]func(*Options){
		"from 2024-01-01T11:00:00Z": func(o *Options) { o.Time = paris },
		"to 2024-01-10T12:00:00Z":   func(o *Options) { o.SQL = `SELECT "user", item, ` + paris + " AS time FROM src1" },
		"from 2024-01-02T12:00:00Z": func(o *Options) { o.Where = "time > '2024-01-02 12:30:00 Europe/Paris'" },
	} {
		var said strings.Builder
		o := requestOptions(t, "")
		o.Requests, o.Labels, o.RankCut = "", nil, ""
		o.Log = func(line string) { fmt.Fprintln(&said, line) }
		change(&o)
		if _, err := Import(t.Context(), o); err != nil || !strings.Contains(said.String(), want) {
			t.Errorf("said\n%s%v\nwant %q", said.String(), err, want)
		}
	}
}

func TestPositionAfterASpace(t *testing.T) {
	text := strings.NewReplacer("click\n", "click, position\n", ",a,", ", a, ", "\n", ", 2\n", ",", ", ").Replace(shown)
	m, err := Import(t.Context(), requestOptions(t, text))
	if err != nil {
		t.Fatal(err)
	}
	if m.Ranking.Archive.Position != "position" {
		t.Errorf("the position is %q, want the column position", m.Ranking.Archive.Position)
	}
}
