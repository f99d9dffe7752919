//go:build !lean

package cpu

import "testing"

// TestNewerSets checks the order of instruction sets, with one that isaNames lacks: it contains all
// bits of the strongest known set.
func TestNewerSets(t *testing.T) {
	last := len(isaNames) - 1
	newer := isaBits(last) | 1<<30
	names := map[string]bool{nameISA(newer): true, nameISA(newer | 1<<29): true}
	for i, name := range isaNames {
		names[nameISA(isaBits(i))] = true
		if nameISA(isaBits(i)) != name || !isWithin(isaBits(i), i) || !isWithin(isaBits(i), last) || i > 0 && isWithin(isaBits(i), i-1) || isWithin(newer, i) {
			t.Errorf("%s: it is not in order", name)
		}
	}
	if len(names) != len(isaNames)+2 {
		t.Errorf("%d names, want one for each of %d sets", len(names), len(isaNames)+2)
	}
}
