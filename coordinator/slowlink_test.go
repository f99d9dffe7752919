package coordinator

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// TestSlowLink plays periods of 3 s in which each link carries 30 MB, and lists those in which the
// verdict on the first link changes.
func TestSlowLink(t *testing.T) {
	times := func(n int, busyMs int64) []int64 { return slices.Repeat([]int64{busyMs}, n) }
	for _, c := range []struct {
		name   string
		busyMs []int64
		others int64
		want   []int
	}{
		{"slower than the others", times(6, 2500), 300, []int{4}},
		{"slower than before, and mended", slices.Concat(times(1, 300), times(6, 2500), times(6, 300)), 2500, []int{5, 11}},
		{"all are equally busy", times(9, 2900), 2900, nil},
		{"slower, but mostly idle", times(9, 800), 100, nil},
		{"slow for a moment", slices.Concat(times(3, 2500), times(1, 300), times(3, 2500)), 300, nil},
	} {
		links := gangLinks{bySender: map[string]*linkPace{}}
		var got []int
		for period, busy := range c.busyMs {
			now := time.Unix(3*int64(period), 0)
			links.add(now, "w1", &rpcpb.LinkLoad{Bytes: 30e6, BusyMs: c.others, PeriodMs: 3000})
			if _, _, changed := links.add(now, "w0", &rpcpb.LinkLoad{Bytes: 30e6, BusyMs: busy, PeriodMs: 3000}); changed {
				got = append(got, period)
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: the verdict changes in the periods %v, want %v", c.name, got, c.want)
		}
	}
}

// TestSlowLinkIsNamed: the job's history names both ends of a slow link and its rate, once.
func TestSlowLinkIsNamed(t *testing.T) {
	testCluster(t, 1, func(t *testing.T, c *cluster) {
		sender := c.startWorker("a")
		c.startWorker("b")
		c.waitFor("both are attached", func() bool { return countAttached(c) == 2 })
		j := c.submitJob("", newSpec(t, workerRange(2, 2)))
		a := sender.waitForAssign()
		for period, busyMs := range []int64{300, 2500, 2500, 2500, 2500, 2500, 2500} {
			sender.reportProgress(a, int64(period+1))
			sender.send(&rpcpb.AttachRequest{Message: &rpcpb.AttachRequest_LinkLoad{LinkLoad: &rpcpb.LinkLoad{
				JobId: a.JobId, Generation: a.Generation, To: "b", Bytes: 30e6, BusyMs: busyMs, PeriodMs: 3000,
			}}})
			<-time.After(3 * time.Second)
		}
		events := fmt.Sprint(c.getJob(j.Id).Events)
		for _, part := range []string{"the link from worker a on ", " to worker b on ", "96.0 Mbit/s, usually 800"} {
			if strings.Count(events, part) != 1 {
				t.Errorf("expected %q once in the history:\n%s", part, events)
			}
		}
	})
}
