package jobview

import (
	"strings"
	"testing"
)

func TestSelect(t *testing.T) {
	const program = "what.program.file=a.py,a.py "
	for fields, want := range map[string]string{
		"how.store=a,b what.seed=1,2 what.steps=5,5":                           "what.seed",
		"what.data_digest=a,b what.seed=1,2":                                   "what.seed what.data_digest",
		"what.data_digest=a, what.program.examples=0,7":                        "",
		program + "what.data_digest=a,b what.program.numerics=a,b what.lr=1,2": "what.lr",
		program + "what.data_digest=a,b how.queue=a,b":                         "how.queue what.data_digest",
		program + "what.program.numerics=a,b":                                  "what.program.numerics",
		program + "what.data_digest=a,b what.program.data_sample=a,b":          "what.program.data_sample",
		program + "what.program.data_sample=ab,abc":                            "",
	} {
		values := map[string][]string{}
		for field := range strings.FieldsSeq(fields) {
			name, list, _ := strings.Cut(field, "=")
			values[name] = strings.Split(list, ",")
		}
		var names []string
		for _, f := range Select(values) {
			names = append(names, f.Name)
		}
		if got := strings.Join(names, " "); got != want {
			t.Errorf("%s: %q, want %q", fields, got, want)
		}
	}
}

func TestShorten(t *testing.T) {
	for values, want := range map[string]string{
		"0.001,0.002,":                            "0.001,0.002,",
		"0123456789abcdef,fedcba9876543210":       "012345678…,fedcba987…",
		"/data/sets/shop-1,/data/sets/shop-2,":    "…ts/shop-1,…ts/shop-2,",
		"/data/sets/a/part-0,/data/sets/b/part-0": "…ts/a/par…,…ts/b/par…",
	} {
		if got := strings.Join(Field{Values: strings.Split(values, ",")}.Shorten(10), ","); got != want {
			t.Errorf("%s: %s, want %s", values, got, want)
		}
	}
}
