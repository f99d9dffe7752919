package serving

import (
	"encoding/json"
	"testing"

	"github.com/ringleader-dev/ringleader/recommender/scoring"
)

// Earlier versions do not know the terms for new items. They read the manifest without them, and
// must compute the same name of the generation. A manifest without these terms uses the others.
func TestTermsForNewItemsAreOptional(t *testing.T) {
	id := Identity{State: "feed", Terms: &scoring.Terms{Next: 5, Trend: .1}}
	older := Manifest{Generation: id.Generation(), Identity: id}
	id.Terms = &scoring.Terms{Next: 5, Trend: .1, NewOnly: &scoring.Terms{Related: 2, Trend: .2, LeaveOut: true}}
	newer := Manifest{Generation: id.Generation(), Identity: id}
	if newer.Generation != older.Generation {
		t.Errorf("generation %s, earlier versions expect %s", newer.Generation, older.Generation)
	}
	for _, c := range []struct {
		written Manifest
		want    scoring.Terms
	}{{older, *older.Terms}, {newer, *newer.Terms.NewOnly}} {
		text, err := c.written.encodeJSON()
		check(t, err)
		read, err := decodeManifest(text)
		check(t, err)
		if got := *read.Terms.ForNewItems(); got != c.want {
			t.Errorf("terms for new items %+v, want %+v", got, c.want)
		}
	}
	// The terms of an earlier version, as they were written
	if text, err := json.Marshal(older.Terms); err != nil || string(text) != `{"next":5,"trend":0.1,"leave_out_history":false}` {
		t.Errorf("%s, %v", text, err)
	}
}
