package spelling

import (
	"encoding/csv"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

func TestParse(t *testing.T) {
	const refused = "refused"
	isKnown := func(id string) bool { return slices.Contains([]string{"u1", "u2", "7", "8", "u1,b"}, id) }
	for file, expected := range map[string]string{
		"":                         "",
		"\ufeffu1\r\ufeffu2\r":     "u1/u2",
		"user\nu1":                 "u1/user",
		",user\n":                  "",
		",0\n0,u1\n1,u2":           "u1/u2",
		",user\n7,8":               "8",
		"\"\";\"x\"\n\"1\";\"u2\"": "u2",
		"u1,b\nu1,c":               "u1,b/u1,c",
		"\"u2,c\"\nnew,one":        "new,one/u2,c",
		"u1\nu2 deluxe":            "u1/u2 deluxe",
		",orders\n7,8":             refused,
		",u1":                      refused,
		"0,u1\n1,u2":               refused,
		"u1\nu2;closed":            refused,
		`"u1","closed"`:            refused,
		"user,reason\nu9,closed":   refused,
		"0    u1":                  refused,
		"0\tu1":                    refused,
		`["u1", "u2"]`:             refused,
	} {
		ids, err := ParseList(file, isKnown)
		got := strings.Join(ids, "/")
		if err != nil {
			got = refused
		}
		if got != expected {
			t.Errorf("%q gives %q, %v; expected %q", file, got, err, expected)
		}
	}
}

// Whatever encoding/csv writes of known ids comes back, with or without row numbers.
func TestParseReadsCSV(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	letters := []rune(`a1,;| "é`)
	for round := range 500 {
		isNumbered := round%2 == 0
		var rows [][]string
		if isNumbered {
			rows = append(rows, []string{"", "name"})
		}
		var ids []string
		for i := range 1 + random.IntN(9) {
			id := fmt.Sprintf("%d%c%cx", i, letters[random.IntN(len(letters))], letters[random.IntN(len(letters))])
			ids = append(ids, id)
			row := []string{id}
			if isNumbered {
				row = []string{fmt.Sprint(i), id}
			}
			rows = append(rows, row)
		}
		var file strings.Builder
		w := csv.NewWriter(&file)
		w.UseCRLF = random.IntN(2) == 0
		w.Comma = rune(",;"[random.IntN(2)])
		if err := w.WriteAll(rows); err != nil {
			t.Fatal(err)
		}
		got, err := ParseList(file.String(), func(id string) bool { return slices.Contains(ids, id) })
		if err != nil || !slices.Equal(got, ids) {
			t.Fatalf("%q gives %q, %v; expected %q", file.String(), got, err, ids)
		}
	}
}

// TestDisguisedIDs: taking these lines for unknown ids would erase nobody.
func TestDisguisedIDs(t *testing.T) {
	for _, file := range []string{"7.000000000000000000e+00\n", "[7]", `["7"]`} {
		if ids, err := ParseList(file, func(id string) bool { return id == "7" }); err == nil {
			t.Errorf("%q has the ids %q; expected an error", file, ids)
		}
	}
}
