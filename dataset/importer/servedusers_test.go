//go:build !lean

package importer_test

import (
	"cmp"
	"maps"
	"math"
	"reflect"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/dataset/served"
	"github.com/ringleader-dev/ringleader/dataset/served/join"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

func countExperiment(t *testing.T, tr traffic, endMS int64) *served.ExperimentCounts {
	t.Helper()
	counts, err := join.CountExperiment(t.Context(), join.ExperimentOptions{
		Log: tr.writeLog(t, t.TempDir(), 0, math.MaxInt64), Windows: servedWindows, EndMS: endMS, Now: time.Now(),
		IsUsable: func(p served.Period) bool { return p.Shares != "a=0,b=100" },
	})
	mustWork(t, err)
	return counts
}

// judgeArm applies the manual's rules to the pages of a period, one user at a time.
func (tr traffic) judgeArm(period map[*served.Page][]string, arm string, endMS int64) *served.ArmCounts {
	want := &served.ArmCounts{Labels: make([][]served.UserGroup, len(servedWindows))}
	pagesOf, lastMS := map[string][]*served.Page{}, int64(0)
	for p := range period {
		if lastMS = max(lastMS, p.TimeMS); p.Arm == arm {
			pagesOf[p.User] = append(pagesOf[p.User], p)
			want.Pages, want.FailedRequests = want.Pages+1, want.FailedRequests+2
		}
	}
	userOf := map[string]string{} // for whom an action with a request's id counts
	for _, p := range tr.pages {
		others := map[string]bool{}
		for _, a := range tr.posted {
			if a.Request == p.Request && a.User != p.User && a.TimeMS < endMS {
				others[a.User] = true
			}
		}
		if len(others) < 2 {
			userOf[p.Request] = p.User
		}
	}
	want.Users = int64(len(pagesOf))
	for l, w := range servedWindows {
		for user, pages := range pagesOf {
			g := served.UserGroup{Users: 1}
			for _, p := range pages {
				for _, labels := range period[p] {
					g.Impressions += map[byte]int64{'0': 1, '1': 1}[labels[l]]
					g.Labelled += map[byte]int64{'1': 1}[labels[l]]
				}
			}
			for k, a := range tr.posted {
				if a.Type != w.Label || cmp.Or(userOf[a.Request], a.User) != user {
					continue
				}
				follows := slices.ContainsFunc(pages, func(p *served.Page) bool { return p.TimeMS <= a.TimeMS || p.Request == a.Request })
				if follows && a.TimeMS < min(lastMS+w.MS, endMS) {
					g.Actions++
				}
				if k < tr.postedFirst {
					g.EarlierActions++
				}
			}
			want.Labels[l] = append(want.Labels[l], g)
		}
		slices.SortFunc(want.Labels[l], func(a, b served.UserGroup) int {
			return slices.Compare([]int64{a.Actions, a.EarlierActions, a.Impressions, a.Labelled}, []int64{b.Actions, b.EarlierActions, b.Impressions, b.Labelled})
		})
	}
	return want
}

// A change of policy must give the same counts as a change of shares at that moment. Pages without
// policies, as 0.14 logs them, belong to the first ones.
func TestPoliciesEndAPeriod(t *testing.T) {
	slowtest.Mark(t)
	endMS := startOfShopDay(firstServedDay + servedDays)
	count := func(change func(k int, p *served.Page)) *served.ExperimentCounts {
		tr := drawTraffic(3)
		tr.own, tr.hasOneServer = nil, true
		for _, p := range tr.pages {
			if k, _ := strconv.Atoi(p.Request[1:]); p.Shares != "" {
				change(k, p)
			}
		}
		return countExperiment(t, tr, endMS)
	}
	want := count(func(k int, p *served.Page) {
		if k < 100 {
			p.Shares = "a=90,b=10"
		}
	})
	got := count(func(k int, p *served.Page) {
		if k >= 100 {
			p.Policies = "second"
		} else if k >= 50 {
			p.Policies = "first"
		}
	})
	if !reflect.DeepEqual(got.Arms, want.Arms) || got.Policies != "second" || len(got.OtherPeriods) != 1 {
		t.Errorf("%+v; want the counts of %+v", got, want)
	}
}

func TestCountExperiment(t *testing.T) {
	slowtest.Mark(t)
	tr, endMS := drawTraffic(3), startOfShopDay(firstServedDay+servedDays)
	tr.own, tr.hasOneServer = nil, true
	// The shares rise, with a time in which the servers differ, and in the end b gets all users.
	for _, p := range tr.pages {
		if k, _ := strconv.Atoi(p.Request[1:]); k < 30 {
			p.Experiment, p.Shares = "", ""
		} else if p.Shares != "" && (k < 50 || k < 60 && k%2 == 0) {
			p.Shares = "a=90,b=10"
		} else if p.Shares != "" && (k > 320 || k > 310 && k%2 == 0) {
			p.Shares = "a=0,b=100"
		}
	}
	slices.SortStableFunc(tr.posted, func(a, b served.Action) int { return cmp.Compare(a.TimeMS, b.TimeMS) })
	tr.postedFirst = 30
	got := countExperiment(t, tr, endMS)
	labelled, fromMS, untilMS := tr.judgeLabels(endMS), int64(0), endMS
	for p := range labelled {
		switch p.Shares {
		case "a=90,b=10":
			fromMS = max(fromMS, p.TimeMS)
		case "a=0,b=100":
			untilMS = min(untilMS, p.TimeMS)
		}
	}
	maps.DeleteFunc(labelled, func(p *served.Page, _ []string) bool {
		return p.Shares != "a=50,b=50" || p.TimeMS < fromMS || p.TimeMS > untilMS
	})
	for _, arm := range []string{"a", "b"} {
		want := tr.judgeArm(labelled, arm, endMS)
		if !reflect.DeepEqual(got.Arms[arm], want) || !slices.ContainsFunc(want.Labels[0], func(g served.UserGroup) bool { return g.EarlierActions*g.Labelled > 0 }) {
			t.Errorf("the arm %s has %+v; want %+v", arm, got.Arms[arm], want)
		}
	}
	if slices.Contains(got.StrayActions, 0) {
		t.Errorf("the labels have %v stray actions", got.StrayActions)
	}
	if got.Shares != "a=50,b=50" || len(got.OtherPeriods) != 2 || got.RepeatedPages == 0 || got.UnassignedPages == 0 || got.InterruptedPages == 0 {
		t.Errorf("%+v", got)
	}
}
