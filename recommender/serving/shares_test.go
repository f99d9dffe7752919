package serving

import (
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints/mem"
	"github.com/ringleader-dev/ringleader/worker/device"
)

type foreignDevice struct{ device.Device }

func (foreignDevice) Class() string { return "abacus" }

// Shares in any order, also repeated and idle ones, leave the files of one run.
func TestShares(t *testing.T) {
	alone, out := mem.New(), mem.New()
	o := newUntrainedOptions(t, newSmallDataset(t), alone)
	want := mustRun(t, o)
	o.Out, o.Shares = out, 5 // for four files
	for _, c := range []struct {
		share   int
		missing []int
	}{{2, []int{0, 1, 3}}, {4, []int{0, 1, 3}}, {0, []int{1, 3}}, {2, []int{1, 3}}, {3, []int{1}}} {
		o.Share = c.share
		r, err := Run(t.Context(), o)
		check(t, err)
		if !slices.Equal(r.Missing, c.missing) || r.Current || r.Made > o.PartUsers || out.Bytes(ManifestName) != nil {
			t.Fatalf("share %d: %+v", c.share, r)
		}
	}
	o.Share = 1
	other := o
	other.PartUsers++
	mustFail(t, other, "17 users in a file; want 16")
	other.Device = foreignDevice{o.Device}
	mustFail(t, other, "numerics class abacus")
	for range 2 {
		r := mustRun(t, o)
		if !r.Current || r.Made+r.Found != r.Users || listHashes(r) != listHashes(want) || !sameObjects(copyObjects(t, out), copyObjects(t, alone)) {
			t.Fatalf("%+v\nwant %+v", r, want)
		}
	}
}

func TestSharesOfTwoCheckpoints(t *testing.T) {
	o := newUntrainedOptions(t, newSmallDataset(t), mem.New())
	want := mustRun(t, o)
	o.Out, o.Shares = mem.New(), 3
	for share := range 2 {
		part := o
		if part.Share = share; share == 0 {
			part.State++
		}
		if r, err := Run(t.Context(), part); err != nil || r.Current {
			t.Fatalf("share %d: %+v, %v", share, r, err)
		}
	}
	o.Share = 2
	if r := mustRun(t, o); !r.Current || listHashes(r) != listHashes(want) {
		t.Errorf("%+v\nwant %+v", r, want)
	}
}

func TestSharesOfTwoTimes(t *testing.T) {
	o := newUntrainedOptions(t, newSmallDataset(t), mem.New())
	var notes string
	o.Shares, o.Note = 2, func(note string) { notes += note }
	for o.Share = range 2 {
		o.AsOfMS++
		r, err := Run(t.Context(), o)
		if warns := strings.Contains(notes, "the same --as-of"); err != nil || r.Current || warns != (o.Share == 1) {
			t.Fatalf("share %d: %+v, %v, notes %q", o.Share, r, err, notes)
		}
	}
}
