package offload

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// Flips of the same bit are the most likely to cancel in a sum, above all those of the sign.
func TestHashFindsThreeFlippedBits(t *testing.T) {
	const row = rowBytes / 4
	random := rand.New(rand.NewPCG(1, 2))
	vector := make([]float32, 2*row+5)
	for i := range vector {
		vector[i] = random.Float32()
	}
	want := Hash(vector)
	for _, places := range [][]int{{0}, {1}, {len(vector) - 1}, {1, 3}, {1, row + 1}, {1, 3, row + 1}} {
		for bit := range 32 {
			changed := slices.Clone(vector)
			for _, at := range places {
				changed[at] = math.Float32frombits(math.Float32bits(changed[at]) ^ 1<<bit)
			}
			if Hash(changed) == want {
				t.Errorf("the hash misses bit %d of the elements %v", bit, places)
			}
		}
	}
}
