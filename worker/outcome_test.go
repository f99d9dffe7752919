package worker

import (
	"errors"
	"fmt"
	"syscall"
	"testing"

	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// TestFullDiskIsTheWorkersFault checks that the reason of a left generation tells a fault of this
// machine from one that may be the job's.
func TestFullDiskIsTheWorkersFault(t *testing.T) {
	g := testGeneration(t, 1, 0)
	for _, test := range []struct {
		err  error
		want rpcpb.LeftReason
	}{
		{fmt.Errorf("open data: %w", &training.MachineError{Err: syscall.ENOSPC}), rpcpb.LeftReason_LEFT_REASON_OWN_FAULT},
		{errors.New("open data: no such file"), rpcpb.LeftReason_LEFT_REASON_FAULT},
	} {
		if out := g.newEnding().explainEnd(g.as.blameSelf(test.err)); out.Reason != test.want || out.Culprit != "a" {
			t.Errorf("%v: reason %v of worker %q, want %v of a", test.err, out.Reason, out.Culprit, test.want)
		}
	}
}

// TestCutLinkHasOneSentence: the neighbour of a lost member has the error of the link, and the
// other members have what the neighbour passes on.
func TestCutLinkHasOneSentence(t *testing.T) {
	g := testGeneration(t, 2, 0)
	seen := &allreduce.Fault{Culprit: 1, HasCulprit: true, How: allreduce.HowCut, Err: syscall.ECONNRESET}
	for _, err := range []error{seen, allreduce.UnmarshalCause(allreduce.MarshalCause(seen))} {
		if out := g.newEnding().explainEnd(fmt.Errorf("step 3: %w", err)); out.How != allreduce.HowCut || out.Culprit != "b" {
			t.Errorf("%v: worker %q: %s", err, out.Culprit, out.How)
		}
	}
}
