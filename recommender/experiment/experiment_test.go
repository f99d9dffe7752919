package experiment

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset/served"
	"github.com/ringleader-dev/ringleader/internal/objection"
)

func mustDesign(t *testing.T, name, arms, shares string) *Design {
	t.Helper()
	d, err := NewDesign(name, strings.Fields(arms), strings.Fields(shares))
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func TestAssign(t *testing.T) {
	before, after := mustDesign(t, "e", "a b c", "b=10 c=20"), mustDesign(t, "e", "a b c", "b=30 c=25")
	five, other := mustDesign(t, "e", "a b c d e", "b=0 d=5"), mustDesign(t, "f", "a b c", "b=10 c=20")
	const users = 20_000
	counts, same := map[*Design][]float64{}, 0.0
	for u := range users {
		id := fmt.Sprint(1000 + u)
		for _, d := range []*Design{before, after, five} {
			if counts[d] == nil {
				counts[d] = make([]float64, len(d.Arms))
			}
			counts[d][d.Assign(id)]++
		}
		if was := before.Assign(id); was != 0 && after.Assign(id) != was || before.Assign(" "+id+".0") != was {
			t.Fatalf("user %s has left the arm %d", id, was)
		}
		if before.Assign(id) == other.Assign(id) {
			same++
		}
	}
	for d, ofArm := range counts {
		for i, arm := range d.Arms {
			if want := users * arm.Share / 100; math.Abs(ofArm[i]-want) > 4*math.Sqrt(want) {
				t.Errorf("%s: %s has %g users, want about %g", d.FormatShares(), arm.Name, ofArm[i], want)
			}
		}
	}
	if want := .7*.7 + .1*.1 + .2*.2; math.Abs(same/users-want) > .02 {
		t.Errorf("%g of the users have the same arm in another experiment, want %g", same/users, want)
	}
}

func TestDesigns(t *testing.T) {
	for arms := 2; arms <= mostArms; arms++ {
		d := mustDesign(t, "e", strings.Join(strings.Split("abcdefghijklmnop"[:arms], ""), " "), "")
		if again, err := parseDesign("e", d.FormatShares()); err != nil || again.FormatShares() != d.FormatShares() {
			t.Errorf("%s is read as %v, %v", d.FormatShares(), again, err)
		}
	}
	for _, c := range [][3]string{
		{"a", "", "want 2 to 16"}, {"a a", "", "different names"}, {"a b,c", "", `name "b,c"`},
		{"a b", "a=60 b=50", "add up to 110"}, {"a b", "a=.5 b=.5", "add up to 1 percent"}, {"a b c", "a=60 b=50", "add up to 110"},
		{"a b", "c=5", "each of the arms a, b"}, {"a b", "b=1 b=2", "at most one"}, {"a b", "b=NaN", "from 0 to 100"}, {"a b", "b", "ARM=PERCENT"},
	} {
		if _, err := NewDesign("e", strings.Fields(c[0]), strings.Fields(c[1])); err == nil || !strings.Contains(err.Error(), c[2]) {
			t.Errorf("%q: %v", c, err)
		}
	}
}

var clicks = []served.Window{{Label: "<click>", MS: 60_000}}

func TestObjections(t *testing.T) {
	for reason, spoil := range map[string]func(*served.ExperimentCounts){
		"where its share of 50 % would give": func(c *served.ExperimentCounts) { c.Arms["new"].Users = c.Arms["new"].Users * 3 / 4 },
		"the arm old has":                    func(c *served.ExperimentCounts) { delete(c.Arms, "new") },
		"5.0 % of the requests of the arm new": func(c *served.ExperimentCounts) {
			c.Arms["old"].Pages = 1000
			c.Arms["new"].Pages, c.Arms["new"].FailedRequests = 950, 50
		},
		"could not write 20 of": func(c *served.ExperimentCounts) { c.Rows, c.LostRows = 1000, 20 },
		"may lack 900 actions":  func(c *served.ExperimentCounts) { c.StrayActions = []int64{900} },
		"from server to server": func(c *served.ExperimentCounts) { c.Pages, c.InterruptedPages, c.Stretches = 9, 500, 200 },
	} {
		c := shop{users: 2000}.simulate(mustDesign(t, "e", "old new", ""), rand.New(rand.NewPCG(1, 2)))
		spoil(c)
		_, err := NewReport(c, clicks, objection.Waivers{})
		found := objection.List(err)
		if len(found) != 1 || !strings.Contains(found[0].Reason, reason) {
			t.Fatalf("%v; want %q", err, reason)
		}
		r, err := NewReport(c, clicks, objection.OfFlags([]string{found[0].Name}))
		var text, page strings.Builder
		if err != nil || r.Print(&text) != nil || r.HTML(&page) != nil {
			t.Fatal(err)
		}
		if !strings.Contains(text.String(), reason) || !strings.Contains(page.String(), reason) || strings.Contains(page.String(), "<click>") {
			t.Errorf("with a waiver:\n%s\n%s", &text, &page)
		}
	}
}
