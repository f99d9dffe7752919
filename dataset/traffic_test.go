package dataset

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestTrafficSpan(t *testing.T) {
	const hour, start = dayMS / 24, 19723 * dayMS
	always := func(ms int64) (int64, bool) { return ms, true }
	office := func(ms int64) (int64, bool) { return ms, ms/hour%24 >= 9 && ms/hour%24 < 17 && ms/dayMS%7 < 5 }
	fading := func(ms int64) (int64, bool) { return ms, ms < 14*dayMS || ms%50 == 0 }
	dates := func(ms int64) (int64, bool) { return ms / dayMS * dayMS, true }
	for name, c := range map[string]struct {
		shape           func(int64) (int64, bool)
		regular, strays []int64 // hours after the three weeks of the log
	}{
		"steady":                {always, nil, nil},
		"one fast clock":        {always, nil, []int64{9}},
		"many fast clocks":      {always, nil, []int64{1, 2, 2, 3, 5, 8, 24, 9000}},
		"one large basket":      {always, nil, slices.Repeat([]int64{600}, 200)},
		"after an outage":       {always, slices.Repeat([]int64{60}, 40), nil},
		"a quiet week":          {fading, nil, nil},
		"ahead of a quiet week": {fading, nil, []int64{200}},
		"a slow clock":          {always, nil, []int64{-9000}},
		"Monday morning":        {office, []int64{9}, nil},
		"after two holidays":    {office, []int64{56}, nil},
		"after Easter":          {office, []int64{58}, nil},
		"after three holidays":  {office, []int64{88}, nil},
		"a month ahead":         {office, nil, []int64{720}},
		"the next date":         {dates, []int64{0}, nil},
		"a wrong date":          {dates, nil, []int64{240}},
		"open after a pause":    {always, slices.Repeat([]int64{2000}, 300), nil},
	} {
		for seed := range uint64(5) {
			random := rand.New(rand.NewPCG(seed, 1))
			var times []int64
			for range 50_000 {
				if ms, ok := c.shape(random.Int64N(21 * dayMS)); ok {
					times = append(times, start+ms)
				}
			}
			for _, h := range c.regular {
				times = append(times, start+21*dayMS+h*hour)
			}
			var traffic Traffic
			traffic.Add("", times...)
			for _, h := range c.strays {
				traffic.Add(fmt.Sprint("clock ", h), start+21*dayMS+h*hour)
			}
			got := traffic.Span()
			if got.FirstMS != slices.Min(times) || got.LastMS != slices.Max(times) || got.Before+got.After != int64(len(c.strays)) {
				t.Errorf("%s, seed %d: %+v, want %d to %d", name, seed, got, slices.Min(times), slices.Max(times))
			}
		}
	}
}
