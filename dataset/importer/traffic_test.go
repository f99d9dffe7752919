//go:build !lean

package importer_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset/importer"
)

// Each day has 60 actions, all within one minute.
func TestAdditionStatesTheUsualTraffic(t *testing.T) {
	t.Parallel()
	formatDays := func(from, to int) string {
		var rows strings.Builder
		for i := from * 60; i < to*60; i++ {
			fmt.Fprintf(&rows, "c%d,%d,s%d,buy,1,home,tea number%[3]d\n", i%20, firstDay+i/60*daySeconds+i%60, i%7)
		}
		return rows.String()
	}
	for stored, counted := range map[int]int{3: 3, 12: 7} {
		o := shopOptions(t, formatDays(0, stored))
		o.Cut = importer.CutAtEnd
		s := importShop(t, o).mustAdd(t, shopHeader+formatDays(stored, stored+1), importer.AddOptions{})
		s.expectNote(t, fmt.Sprintf("the %d days before these had 60 actions a day", counted))
	}
}
