//go:build !lean

package server

import (
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/synth"
)

// TestCostOfRules prints the CPU time that two pins, a limit and exploration add to a request. It
// only measures, so it needs the flags -v and -run.
func TestCostOfRules(t *testing.T) {
	if !testing.Verbose() || !strings.Contains(flag.Lookup("test.run").Value.String(), t.Name()) {
		t.Skip("a measurement: run it by its name, with -v")
	}
	dir := t.TempDir()
	_, err := synth.Write(dir, synth.Options{Users: 200, Items: 20_000, Dim: 16, Actions: 40, Requests: 6})
	noError(t, err)
	d, err := dataset.OpenAll(t.Context(), dataset.Dir(dir), t.TempDir())
	noError(t, err)
	t.Cleanup(func() { noError(t, d.Close()) })
	const pins = `, "pins": [{"item": "item00007", "place": 1}, {"item": "item00008", "place": 4}]`
	const limit = `, "limit": {"category": "interest", "items": 3}`
	candidates := `, "candidates": ["item00000"`
	for i := 1; i < 200; i++ {
		candidates += fmt.Sprintf(`, "item%05d"`, i)
	}
	for _, ranks := range []bool{false, true} {
		var handlers [2]http.Handler
		for k := range handlers {
			handlers[k] = serveData(t, d, func(o *Options) {
				if o.Policies = []Policy{{Explore: .05 * float64(k)}}; ranks {
					o.Rankers = []*Model{newUntrainedRanker(t, d)}
				}
			}).newHandler()
		}
		for _, c := range []struct{ name, fields, rules string }{
			{"retrieval with pins", "", pins},
			{"retrieval with pins and a limit", "", pins + limit},
			{"200 candidates with pins and a limit", candidates + "]", pins + limit},
		} {
			const rounds, users = 20, 20
			var took [2]int64
			for round := range 2 * rounds {
				k, began := round%2, readCPUTime(t)
				for u := range users {
					body := fmt.Sprintf(`{"user": %q, "count": 10, "surface": "home"%s%s}`, d.User((round/2*users+u)%200).ID, c.fields, []string{"", c.rules}[k])
					w := httptest.NewRecorder()
					handlers[k].ServeHTTP(w, httptest.NewRequest("POST", "http://localhost/v1/recommend", strings.NewReader(body)))
					if w.Code != http.StatusOK {
						t.Fatalf("status %d, %s", w.Code, w.Body)
					}
				}
				took[k] += readCPUTime(t) - began
			}
			t.Logf("ranker %t, %s: %d µs, and %d µs without rules", ranks, c.name, took[1]/rounds/users/1000, took[0]/rounds/users/1000)
		}
	}
}

func readCPUTime(t *testing.T) (ns int64) {
	var usage syscall.Rusage
	noError(t, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return usage.Utime.Nano() + usage.Stime.Nano()
}
