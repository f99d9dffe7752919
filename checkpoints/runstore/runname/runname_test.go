package runname

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
)

// TestParse builds names from random parts, and expects to get those parts back.
func TestParse(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	pieces := []string{"s3://bucket", "/", "run", "step-best", "step-7", "ä b", ".", "job-abcdefghij", "-"}
	for range 2000 {
		run := ""
		for range 1 + r.IntN(4) {
			run += pieces[r.IntN(len(pieces))]
		}
		step := r.Int64N(1e18) >> r.IntN(60)
		for _, expected := range []Name{
			{run, "/step-best", ByScore, 0},
			{run, fmt.Sprint("/step-", step), ByStep, step},
			{run, fmt.Sprintf("/step-%08d-%08x", step, r.Uint32()), ByDirectory, step},
		} {
			text := run + expected.Suffix + strings.Repeat("/", r.IntN(3))
			if got := Parse(text); got != expected {
				t.Fatalf("%q is %+v, expected %+v", text, got, expected)
			}
			if got := Parse(text + "x"); got != (Name{Run: text + "x"}) {
				t.Fatalf("%q is %+v, expected a whole run", text+"x", got)
			}
		}
	}
}

func TestMayMean(t *testing.T) {
	const checkpoint = "/a/store/step-00000004-0123abcd"
	for name, expected := range map[string]bool{
		checkpoint: true, "/a": true, "/a/step-4": true, "/a/store/step-best": true,
		"/a/step-5": false, "/b/step-best": false, "/a/store/step-00000004-ffffffff": false,
	} {
		if got := MayMean(name, checkpoint); got != expected {
			t.Errorf("%s: %v, expected %v", name, got, expected)
		}
	}
}
