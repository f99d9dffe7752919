package scoring

import (
	"encoding/json"
	"testing"
)

// TestRelatedWeightIsOptional: if a stored mix has no "related", its "counts" apply.
func TestRelatedWeightIsOptional(t *testing.T) {
	for stored, want := range map[string][listKinds]float64{
		`{"mix": {"counts": [0.5, 0.25]}}`:                    {0.5, 0.25},
		`{"mix": {"counts": [0.5, 0.25], "related": [0, 0]}}`: {0, 0},
		`{"mix": {"counts": [0.5, 0.25], "related": [2, 3]}}`: {2, 3},
	} {
		var weights TowerWeights
		if err := json.Unmarshal([]byte(stored), &weights); err != nil {
			t.Fatal(err)
		}
		for list := range listKinds {
			if got := weights.weightsOf(list).related; got != want[list] {
				t.Errorf("%s: list %d weighs related items by %v, want %v", stored, list, got, want[list])
			}
		}
	}
}
