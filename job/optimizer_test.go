package job_test

import (
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/job"
)

func withOptimizer(fields string) string {
	return "what:\n  data: d\n  steps: 10\n  optimizer:\n    " + strings.ReplaceAll(fields, "\n", "\n    ")
}

func TestOptimizers(t *testing.T) {
	for fields, want := range map[string]job.Optimizer{
		"name: sgd":  {Name: "sgd", LR: 1e-3},
		"name: lion": {Name: "lion", LR: 1e-4, Beta1: .9, Beta2: .99},
		"name: adam": {Name: "adam", LR: 1.5e-3, Beta1: .9, Beta2: .98, Eps: 1e-8},
		"{name: sgd, lr: 3.2, momentum: 0.9, nesterov: true, weight_decay: 1e-4}": {
			Name: "sgd", LR: 3.2, Momentum: .9, Nesterov: true, WeightDecay: 1e-4,
		},
		"name: sgd\ngroups:": {Name: "sgd", LR: 1e-3},
		"name: sgd\ngroups:\n- {weight_decay: 0, params: '*.bias'}\n- {params: 0, lr: 1e-2}": {
			Name: "sgd", LR: 1e-3, Groups: `[{"params":"*.bias","weight_decay":0},{"params":"0","lr":0.01}]`,
		},
	} {
		want.Schedule, want.Warmup, want.Clip = "cosine", .05, 1
		s := parse(t, withOptimizer(fields))
		if s.What.Optimizer != want {
			t.Errorf("%s:\n got  %+v\n want %+v", fields, s.What.Optimizer, want)
		}
		text, _ := job.Canonical(s)
		if again, err := job.FromCanonical(text); err != nil || again != s {
			t.Errorf("%s: read again: %+v, %v", fields, again, err)
		}
	}
}

// TestAssignGroups: an assignment replaces the whole list, and its errors have no line of the file.
func TestAssignGroups(t *testing.T) {
	file := withOptimizer("groups: [{params: a, lr: 0.5}, {params: b, lr: 0.5}]")
	for value, want := range map[string]job.ParameterGroups{"": "", "[{params: c, lr: 0}]": `[{"params":"c","lr":0}]`} {
		if got := parse(t, file, "what.optimizer.groups="+value).What.Optimizer.Groups; got != want {
			t.Errorf("%q gives %s, want %s", value, got, want)
		}
	}
	_, err := job.Parse([]byte(file), "/", "what.optimizer.groups=[{params: c, lr: 2}]")
	if want := "what.optimizer.groups[0].lr is 2; want at least 0, at most 1"; err == nil || err.Error() != want {
		t.Errorf("got  %v\nwant %s", err, want)
	}
}

func TestBadOptimizers(t *testing.T) {
	for fields, want := range map[string]string{
		"name: rmsprop":                  `"rmsprop"; allowed: adamw, adam, sgd, lion`,
		"momentum: 0.9":                  "momentum is 0.9; want 0 or no value, because the optimizer adamw has no momentum",
		"{name: sgd, beta1: 0.9}":        "beta1 is 0.9; want 0 or no value, because the optimizer sgd has no beta1",
		"{name: lion, eps: 1e-8}":        "because the optimizer lion has no eps",
		"{name: sgd, momentum: 1}":       "momentum is 1; want at least 0, less than 1",
		"{name: sgd, nesterov: true}":    "nesterov is true; want false, or the optimizer sgd with a momentum above 0",
		"groups: {params: a}":            "groups is a group of keys; want a list",
		"groups: [a]":                    `groups[0] is "a"; want keys: params, lr, weight_decay`,
		"groups: [{params: a}]":          "groups[0] changes nothing",
		"groups: [{lr: 0}]":              `groups[0].params is ""; want a pattern`,
		"groups: [{param: a, lr: 0}]":    "did you mean params?",
		"groups: [{params: a, lr: nan}]": "groups has a number that is not finite",
		"groups: [{params: *.b, lr: 0}]": "a pattern that begins with * needs quotes",

		"groups:\n- {params: a, lr: 0}\n- {params: b, lr: -1}":         "line 7: what.optimizer.groups[1].lr is -1",
		"name: adam\ngroups: [{params: a, weight_decay: 0.1}]":         "groups[0].weight_decay is 0.1; want 0 for the optimizer adam",
		"groups: [" + strings.Repeat("{params: a, lr: 0},", 257) + "]": "has 257 groups; want at most 256",
	} {
		_, err := job.Parse([]byte(withOptimizer(fields)), "/")
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("%.60s:\n got  %v\n want only %s", fields, err, want)
		}
	}
}

// TestMatches compares random patterns with regular expressions.
func TestMatches(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	draw := func(letters string) string {
		text := make([]byte, rng.IntN(7))
		for i := range text {
			text[i] = letters[rng.IntN(len(letters))]
		}
		return string(text)
	}
	for range 20000 {
		pattern, name := draw("aa./**"), draw("aa./")
		want := regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(pattern), `\*`, ".*") + "$").MatchString(name)
		if got := (job.ParameterGroup{Params: pattern}).Matches(name); got != want {
			t.Fatalf("%q matches %q: %v, want %v", pattern, name, got, want)
		}
	}
}
