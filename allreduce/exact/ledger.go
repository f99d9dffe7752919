package exact

import (
	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/internal/counter"
)

// LedgerHash returns the number that one visit of a user adds to the ledger, mod 2^64. The ledger
// records which users were trained at which step, and does not depend on the order. idHash is
// Dataset.UserHash.
func LedgerHash(idHash uint64, step ringleader.Step) uint64 {
	return counter.At(counter.Mix(idHash), uint64(step))
}
