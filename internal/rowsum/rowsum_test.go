package rowsum

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// An adder that is flushed after each row uses only gonum's AXPY.
func compareWithSingleRows[T float32 | float64](t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for length := range 70 {
		got := make([]T, length+2) // the outer elements must stay 0
		want := make([]T, length+2)
		grouped := Adder[T]{Sum: got[1 : length+1]}
		single := Adder[T]{Sum: want[1 : length+1]}
		for range random.IntN(4 * GroupRows) {
			row := make([]T, length+3)
			for i := range row {
				row[i] = T(random.NormFloat64())
			}
			grouped.Add(row[0], row[1:])
			single.Add(row[0], row[1:])
			single.Flush()
		}
		grouped.Flush()
		if !slices.Equal(got, want) {
			t.Fatalf("length %d: %v, want %v", length, got, want)
		}
	}
}

func TestGroupsChangeNoBit(t *testing.T) {
	t.Run("float32", compareWithSingleRows[float32])
	t.Run("float64", compareWithSingleRows[float64])
}
