package worker

import (
	"errors"
	"fmt"
	"syscall"
	"testing"

	"github.com/ringleader-dev/ringleader/proto/rpcpb"
	"github.com/ringleader-dev/ringleader/training"
)

// TestFullDiskIsTheWorkersFault checks that the reason of a left generation tells a fault of this
// machine from one that may be the job's.
func TestFullDiskIsTheWorkersFault(t *testing.T) {
	g := &generation{ctx: t.Context(), size: 1, assign: &rpcpb.Assign{Members: []*rpcpb.Member{{WorkerId: "w"}}}}
	for _, test := range []struct {
		err  error
		want rpcpb.LeftReason
	}{
		{fmt.Errorf("open data: %w", &training.MachineError{Err: syscall.ENOSPC}), rpcpb.LeftReason_LEFT_REASON_OWN_FAULT},
		{errors.New("open data: no such file"), rpcpb.LeftReason_LEFT_REASON_FAULT},
	} {
		if out := g.explainEnd(g.blameSelf(test.err)); out.Reason != test.want || out.Culprit != "w" {
			t.Errorf("%v: reason %v of worker %q, want %v of w", test.err, out.Reason, out.Culprit, test.want)
		}
	}
}
