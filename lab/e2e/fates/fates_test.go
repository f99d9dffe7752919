package fates

import (
	"testing"

	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// TestFates: the result has the same bits after everything that can happen to the workers.
func TestFates(t *testing.T) {
	want := undisturbedDigest(t)
	for _, fate := range []struct {
		name string
		run  func(c *cluster) *rpcpb.JobInfo
	}{
		{"three workers", threeWorkers},
		{"a worker opens the data late", workerPreparesLate},
		{"a worker opens the data very late", workerPreparesVeryLate},
		{"a worker opens the data late, and the gang needs it", neededWorkerPreparesLate},
		{"a worker opens the data late and fails", lateWorkerFails},
		{"a member dies while all open the data", memberDiesDuringOpening},
		{"a member drains", memberDrains},
		{"a member is told to drain", memberToldToDrain},
		{"a member loses its power", memberLosesPower},
		{"the only worker drains", onlyWorkerDrains},
		{"all workers of a gang of fixed size drain one after the other", allWorkersDrain},
		{"a worker joins", workerJoins},
		{"a joiner dies before all members are connected", joinerDies},
		{"a joiner hangs before all members are connected", joinerHangs},
		{"a device breaks", deviceBreaks},
		{"the device of a joiner breaks", joinersDeviceBreaks},
		{"one of three states is corrupted", oneOfThreeCorrupted},
		{"one of two states is corrupted", oneOfTwoCorrupted},
		{"two states differ without a majority", noMajority},
		{"paused and resumed", pausedAndResumed},
		{"the store fails for a while", storeFailsForAWhile},
		{"the store fails at the end, and a member dies", storeFailsAtEnd},
		{"a member dies in the last comparison", diesInLastComparison(false)},
		{"a member dies in the last comparison, and restarts", diesInLastComparison(true)},
	} {
		t.Run(fate.name, func(t *testing.T) {
			testCluster(t, func(c *cluster) {
				j, got := c.waitForSuccess(fate.run(c))
				if got != want {
					t.Errorf("state digest %s, undisturbed %s; history:\n%s", got, want, eventsOf(j))
				}
				c.checkCurves(j)
			})
		})
	}
}
