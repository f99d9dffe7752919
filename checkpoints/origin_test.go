package checkpoints_test

import (
	"errors"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints"
)

// TestOriginEncoding: random origins survive encoding, and no flipped bit or truncation goes
// unseen.
func TestOriginEncoding(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	drawText := func() (text string) {
		pieces := []string{"a", "/", `"`, "\n", "é", "\x1b", `"sum": "`, `\`}
		for range random.IntN(6) {
			text += pieces[random.IntN(len(pieces))]
		}
		return text
	}
	for range 500 {
		want := checkpoints.Origin{
			Run: 1 + random.IntN(1000), Key: drawText(), Resume: drawText(), Fork: random.IntN(2) == 0, StartFrom: drawText(),
			Source: checkpoints.Source{URL: drawText(), Job: drawText(), State: drawText()},
			End:    []*checkpoints.End{nil, {}, {Complete: true, Loss: new(random.NormFloat64())}}[random.IntN(3)],
		}
		text, err := want.Encode()
		if err != nil {
			t.Fatal(err)
		}
		if got, err := checkpoints.DecodeOrigin(text); err != nil || !reflect.DeepEqual(got, &want) {
			t.Fatalf("%s: decoded as %+v, %v", text, got, err)
		}
		flipped := slices.Clone(text)
		flipped[random.IntN(len(text))] ^= 1 << random.IntN(8)
		want.Run = -random.IntN(2)
		unnumbered, _ := want.Encode()
		for _, bad := range [][]byte{flipped, text[:random.IntN(len(text))], unnumbered} {
			if _, err := checkpoints.DecodeOrigin(bad); !errors.Is(err, checkpoints.ErrCorrupt) {
				t.Fatalf("%s: %v; want damage", bad, err)
			}
		}
	}
}
