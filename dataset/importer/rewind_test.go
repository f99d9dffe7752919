//go:build !lean

package importer_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset/importer"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// The judge is yesterday's data set: today's, rewound by a day, must have its vectors. With a
// minimum of users, it must at least not depend on who chose an item today.
func TestRewindVectors(t *testing.T) {
	slowtest.Mark(t)
	// Late in a day, customers of one taste buy two items. The second one is rare at first.
	launch := func(day, taste, rareUsers int) string {
		rows := shopHeader
		for n := range 15 {
			at := firstDay + day*daySeconds + 86000 + n
			rows += fmt.Sprintf("c%d,%d,matcha%d,buy,1,home,green tea powder\n", taste+4*n, at, min(day, 41))
			if n < rareUsers {
				rows += fmt.Sprintf("c%d,%d,rare,buy,1,home,\n", taste+4*n, at)
			}
		}
		return rows
	}
	for _, leastUsers := range []int{1, 5} {
		o := shopOptions(t, shopRows(0, 38))
		o.Cut, o.MinItemUsers = importer.CutAtEnd, leastUsers
		trained := importShop(t, o).mustAdd(t, launch(38, 2, 2), importer.AddOptions{}).mustAdd(t, launch(40, 3, 0), importer.AddOptions{})
		yesterday := trained.mustAdd(t, launch(41, 1, 0), importer.AddOptions{})
		var rewound, stored [2][]float32
		for taste := range rewound {
			today := yesterday.mustAdd(t, launch(42, taste, 15), importer.AddOptions{})
			v := today.Vectors()
			var err error
			if v.Replaced, err = importer.RewindVectors(t.Context(), today.Dataset, trained.Meta().CutMS, yesterday.Meta().CutMS); err != nil {
				t.Fatal(err)
			}
			for i := range today.Meta().Items {
				id, _, _ := today.Item(i)
				row := v.ReadRow(i, make([]float32, v.Cols))
				rewound[taste], stored[taste] = append(rewound[taste], row...), append(stored[taste], today.vectorOf(id)...)
				if leastUsers == 1 && !slices.Equal(row, yesterday.vectorOf(id)) {
					t.Errorf("item %s: rewound %v, yesterday %v", id, row, yesterday.vectorOf(id))
				}
			}
		}
		if !slices.Equal(rewound[0], rewound[1]) || slices.Equal(stored[0], stored[1]) {
			t.Errorf("%d users: want stored vectors that depend on today's buyers, and rewound ones that do not", leastUsers)
		}
	}
}
