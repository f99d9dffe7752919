package served

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
)

func drawValue(random *rand.Rand) string {
	digits := func(most int) (text string) {
		for range 1 + random.IntN(most) {
			text += fmt.Sprint(random.IntN(10))
		}
		return text
	}
	others := []string{"null", "true", "false", `""`, `"a,b"`, `"]"`, `"\"\u00e4"`, `"12"`, "-0", "2.5e3", "[1,2]", `{"a":1,"b":2}`, "{}"}
	if kind := random.IntN(8 * len(others)); kind < len(others) {
		return others[kind]
	}
	number := []string{"", "-"}[random.IntN(2)] + []string{"0", fmt.Sprint(1+random.IntN(9)) + digits(19)}[random.IntN(2)]
	return number + []string{"", "." + digits(17)}[random.IntN(2)]
}

// The judge is encoding/json.
func TestRandomFeatures(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	spaces := []string{"", "", " ", "\n  "}
	for range 20_000 {
		var parts []string
		for range random.IntN(5) {
			parts = append(parts, spaces[random.IntN(len(spaces))]+drawValue(random)+spaces[random.IntN(len(spaces))])
		}
		text := "[" + strings.Join(parts, ",") + "]"
		var values []any
		d := json.NewDecoder(strings.NewReader(text))
		d.UseNumber()
		noError(t, d.Decode(&values))
		want, isValid := Feature{IsList: true}, true
		for _, value := range values {
			switch x := value.(type) {
			case nil:
				want.Append(math.NaN(), "")
			case string:
				want.Append(math.NaN(), x)
			case bool:
				want.Append(map[bool]float64{true: 1}[x], fmt.Sprint(x))
			case json.Number:
				number, _ := x.Float64()
				want.Append(number, map[bool]string{true: x.String()}[math.Abs(number) >= 1e15])
			default:
				isValid = false
			}
		}
		var got, again Feature
		err := json.Unmarshal([]byte(text), &got)
		if !isValid {
			if !errors.Is(err, ErrValue) {
				t.Fatalf("%s: %v; want an error", text, err)
			}
			continue
		}
		noError(t, err)
		written, err := json.Marshal(got)
		noError(t, errors.Join(err, json.Unmarshal(written, &again)))
		if fmt.Sprint(got) != fmt.Sprint(want) || fmt.Sprint(again) != fmt.Sprint(want) {
			t.Fatalf("%s is %v, and %s is %v; want %v", text, got, bytes.TrimSpace(written), again, want)
		}
	}
}

func TestRandomWindows(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 4))
	for range 1000 {
		var want []Window
		var texts []string
		for l := range 1 + random.IntN(3) {
			w := Window{Label: fmt.Sprint("long view ", l), MS: (1 + random.Int64N(80)) * []int64{1000, 60_000, 3_600_000, 86_400_000}[random.IntN(4)]}
			w.Types = [][]string{nil, {"a"}, {"full price", "b:c"}}[random.IntN(3)]
			want, texts = append(want, w), append(texts, w.String())
		}
		if got, err := ParseWindows(strings.Join(texts, ", ")); err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("%q is %v, %v; want %v", texts, got, err, want)
		}
	}
	for text, want := range map[string]string{
		"click": "want LABEL=TIME", "click=30": "want LABEL=TIME", "": "want LABEL=TIME",
		"click=0s": "want a time from 1s to 90d", "click=91d": "want a time from", "a=1h,A=2h": "want each label once",
	} {
		if _, err := ParseWindows(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v; want %q", text, err, want)
		}
	}
}
