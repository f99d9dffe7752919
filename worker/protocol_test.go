package worker

import (
	"testing"

	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/exact"
)

// A gang of this worker and one of another release follows the older one's protocol.
func TestAgreeOnProtocol(t *testing.T) {
	for other := protocol06; other <= ownProtocol+1; other++ {
		sum, theirs := exact.NewTrailer(2, 2, 0), exact.NewTrailer(2, 2, 0)
		offerProtocol(sum, 0, allreduce.SameMachine)
		if other >= protocol07 {
			theirs.SetDistance(1, allreduce.OtherMachine)
		}
		if other >= protocol08 {
			theirs.OfferOnePass()
			theirs.OfferRevision(int(other - protocol08))
		}
		for i, lane := range theirs.Lanes() {
			sum.Lanes()[i] += lane
		}
		if got, want := agreeOnProtocol(sum, 2), min(other, ownProtocol); got != want {
			t.Errorf("beside protocol %d the gang follows %d, want %d", other, got, want)
		}
	}
}
