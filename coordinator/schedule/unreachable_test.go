package schedule

import (
	"fmt"
	"math/bits"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/coordinator/state"
)

// TestGangFindsTheHealthyWorkers tries each choice of one or two faulty workers among five, with
// each way in which the ends of a failed link may blame each other. Probes see none of the faults.
func TestGangFindsTheHealthyWorkers(t *testing.T) {
	for _, accuser := range []string{"healthy", "faulty", "both"} {
		for size := 2; size <= 3; size++ {
			for faulty := uint(1); faulty < 1<<5; faulty++ {
				if bits.OnesCount(faulty) <= 2 {
					t.Run(fmt.Sprintf("%s/%d/%05b", accuser, size, faulty), func(t *testing.T) { playFaultyLinks(t, accuser, size, faulty) })
				}
			}
		}
	}
}

// playFaultyLinks fails each gang that has a faulty worker. faulty has a bit for each worker.
func playFaultyLinks(t *testing.T, accuser string, size int, faulty uint) {
	isFaulty := func(id string) bool { return faulty>>(id[0]-'a')&1 == 1 }
	w := newWorld(t)
	w.runLine("worker a b c d e")
	w.runLine(fmt.Sprintf("submit j min=%d max=%[1]d", size))
	generations := size + attemptsBeforeExchange // each member is exchanged once at most
	if bits.OnesCount(faulty) > 1 {
		generations *= 3
	}
	for range generations {
		w.scheduleUntilQuiet()
		ring := listIDs(state.Current(w.s.View().Job("j")))
		rank := slices.IndexFunc(ring, isFaulty)
		if rank < 0 {
			return
		}
		w.now = w.now.Add(assembleDeadline)
		for _, id := range ring {
			w.runLine("requested " + id)
		}
		neighbour := ring[(rank+1)%size]
		if accuser != "faulty" {
			w.runLine("left " + neighbour + " culprit=" + ring[rank])
		}
		if accuser != "healthy" {
			w.runLine("left " + ring[rank] + " culprit=" + neighbour)
		}
	}
	t.Errorf("no healthy gang in %d generations:\n%s", generations, w.takeOutput())
}

// TestLargeGangKeepsItsHealthyMembers: all members repeat the blame of the one whose link has
// failed. The search must stay at that link, also if the first substitute is unreachable too.
func TestLargeGangKeepsItsHealthyMembers(t *testing.T) {
	for name, c := range map[string]struct {
		faulty string
		blamed int // ranks after the faulty member
	}{"unreachable": {"cm", 0}, "cannot dial": {"c", 1}} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.runLine("worker a b c d e f g h i j k l m n o p")
			w.runLine("submit j min=12 max=12")
			for range 6 {
				w.scheduleUntilQuiet()
				ring := listIDs(state.Current(w.s.View().Job("j")))
				rank := slices.IndexFunc(ring, func(id string) bool { return strings.Contains(c.faulty, id) })
				if rank < 0 {
					return
				}
				w.now = w.now.Add(assembleDeadline)
				culprit := ring[(rank+c.blamed)%len(ring)]
				w.runLine("left " + strings.Join(ring, " ") + " culprit=" + culprit)
				w.runLine("requested " + culprit)
			}
			t.Errorf("no healthy gang:\n%s", w.takeOutput())
		})
	}
}
