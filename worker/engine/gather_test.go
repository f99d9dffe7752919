package engine

import (
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/ringleader-dev/ringleader/allreduce"
)

func TestGatherParcels(t *testing.T) {
	want := []string{"first", "", strings.Repeat("rows", 300_000), "last"}
	for name, c := range map[string]struct {
		change func(p *parcel) // the third parcel, on its owner
		failed bool
		err    string
	}{
		"whole":   {change: func(*parcel) {}},
		"failed":  {change: func(p *parcel) { p.failed = true }, failed: true},
		"flipped": {change: func(p *parcel) { p.data = "s" + p.data[1:] }, err: "part 2 changed in memory"},
	} {
		var members sync.WaitGroup
		for rank, group := range openGroups(t, 3, false) {
			parcels := make([]parcel, len(want))
			for i := rank; i < len(want); i += 3 {
				parcels[i] = newParcel(want[i])
			}
			if rank == 2 {
				c.change(&parcels[2])
			}
			members.Go(func() {
				data, failed, err := gatherParcels(t.Context(), group, 0, resultsBucket, parcels)
				if err != nil {
					group.Close(&allreduce.Fault{How: err.Error()})
				}
				if c.err != "" && (err == nil || !strings.Contains(err.Error(), c.err)) {
					t.Errorf("%s: rank %d gets the error %v; want %q", name, rank, err, c.err)
				}
				if c.err == "" && (err != nil || failed != c.failed || !slices.Equal(data, want)) {
					t.Errorf("%s: rank %d gets %d parcels, failed %v, error %v", name, rank, len(data), failed, err)
				}
			})
		}
		members.Wait()
	}
}
