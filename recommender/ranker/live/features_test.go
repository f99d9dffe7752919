package live

import (
	"math/big"
	"math/rand/v2"
	"testing"
)

func TestParseRandomDecimals(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	draw := func() string {
		text := make([]byte, 1+random.IntN(5))
		for i := range text {
			text[i] = "00015."[random.IntN(6)]
		}
		return string(text)
	}
	for range 20_000 {
		text := draw()
		want, isNumber := new(big.Rat).SetString(text)
		got, ok := parseDecimal(text)
		if ok != isNumber {
			t.Fatalf("%s is a number: %t, want %t", text, ok, isNumber)
		}
		if !ok {
			continue
		}
		if exact, _ := want.Float64(); got != exact {
			t.Fatalf("%s is %g, want %g", text, got, exact)
		}
	}
	for _, code := range []string{"1E3", "0x10", "inf", "12345678901234567"} {
		if number, ok := parseDecimal(code); ok {
			t.Errorf("the code %s is the number %g", code, number)
		}
	}
}
