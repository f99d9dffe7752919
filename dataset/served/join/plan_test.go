package join

import (
	"math/rand/v2"
	"slices"
	"testing"

	"go.uber.org/goleak"
)

// The importer's tests compare the join with a plain reference.
func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestClipKeepsEveryTime(t *testing.T) {
	random, within := rand.New(rand.NewPCG(1, 2)), Span{10, 90}
	for range 200 {
		var spans Spans
		for range random.IntN(8) {
			fromMS := random.Int64N(100)
			spans = append(spans, Span{fromMS, fromMS + 1 + random.Int64N(20)})
		}
		clipped := spans.Clip(within)
		for ms := range int64(120) {
			has := func(s Span) bool { return s.FromMS <= ms && ms < s.EndMS }
			if want := has(within) && slices.ContainsFunc(spans, has); clipped.Touch(Span{ms, ms + 1}) != want {
				t.Fatalf("%v become %v, which is wrong at %d", spans, clipped, ms)
			}
		}
	}
}

// TestContextOfOldRows: a row costs only the days around it, and nothing where no page is near.
func TestContextOfOldRows(t *testing.T) {
	l := &Listing{Dates: []Date{{StartMS: 0}}}
	for day := range int64(100) {
		l.Dates = append(l.Dates, Date{StartMS: (1000 + day) * dayMS, HasPages: true})
	}
	var changed Spans
	changed.AddDay(0, dayMS)
	changed.AddDay(1050*dayMS, dayMS)
	if got, want := l.FindContext(changed, dayMS, 1100*dayMS), (Spans{{1048 * dayMS, 1054 * dayMS}}); !slices.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}
