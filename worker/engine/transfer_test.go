package engine

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/internal/littleendian"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// readState reads the state of an engine as a sender does.
func readState(t *testing.T, from *Engine) (*rpcpb.StateHeader, []byte) {
	t.Helper()
	step := from.StateStep()
	header, err := from.StateHeader(step)
	noError(t, err)
	words := make([]float32, from.StateWords())
	for at := 0; at < len(words); at += 1000 {
		noError(t, from.ReadWords(step, at, words[at:min(at+1000, len(words))]))
	}
	return header, littleendian.Bytes(words)
}

// TestTransfer: an engine adopts a state that arrives in chunks of any size and in any order, and
// refuses a state with a wrong bit or of another step. It loses an older state only to a good one.
func TestTransfer(t *testing.T) {
	for _, reduction := range []string{"exact64", "exact32", "exact16"} {
		for _, before := range []ringleader.Step{NoState, 0} {
			rng := rand.New(rand.NewPCG(4, 4))
			from := openGang(t, rng, reduction, 1, 4096)
			trainGang(t, from, 5)
			header, words := readState(t, from[0].Engine)
			to := openTestEngine(t, reduction, 2, 4096, nil)
			if before == NoState {
				to.DropState()
			}
			receive := func(words []byte, step ringleader.Step) error {
				cuts := []int{0, len(words)}
				for range 50 {
					cuts = append(cuts, rng.IntN(len(words)))
				}
				slices.Sort(cuts)
				transfer := to.BeginTransfer()
				for _, i := range rng.Perm(len(cuts) - 1) {
					transfer.Place(cuts[i], words[cuts[i]:cuts[i+1]])
				}
				return transfer.Finish(header, step)
			}

			wrong := slices.Clone(words)
			wrong[4*rng.IntN(len(wrong)/4)] ^= 1
			for name, err := range map[string]error{"a wrong bit": receive(wrong, 5), "another step": receive(words, 4)} {
				if err == nil || !strings.Contains(err.Error(), "announced") || to.StateStep() != before {
					t.Errorf("%s: after a state with %s the engine holds step %d, error %v; want step %d", reduction, name, to.StateStep(), err, before)
				}
			}
			noError(t, receive(words, 5))
			if got, want := to.FullDigest(), from[0].FullDigest(); got != want || to.StateStep() != 5 || to.CheckMemory() != nil {
				t.Errorf("%s: state %s at step %d (%v), copied from %s at step 5", reduction, got, to.StateStep(), to.CheckMemory(), want)
			}
		}
	}
}
