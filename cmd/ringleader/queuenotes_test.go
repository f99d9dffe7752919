package main

import (
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

func TestDescribeQueueChange(t *testing.T) {
	queue := func(weight, guarantee, limit, used int32) *rpcpb.Queue {
		quota := &rpcpb.Quota{Device: "cpu", Guarantee: guarantee, Limit: limit, Used: used}
		return &rpcpb.Queue{Name: "ads", Weight: weight, Quotas: []*rpcpb.Quota{quota}}
	}
	const above = "queue ads: its running jobs keep their 3 cpu workers, although the limit is 2; " +
		"to shrink a job, run: ringleader job set ID how.workers.max=N"
	for _, c := range []struct {
		before, after *rpcpb.Queue
		want          string
	}{
		{nil, queue(1, 0, 0, 0), "created queue ads"},
		{nil, queue(2, 0, 4, 0), "created queue ads\nqueue ads: changed the weight from 1 to 2\nqueue ads: set the cpu limit to 4"},
		{queue(1, 2, 4, 3), queue(1, 2, 0, 3), "queue ads: removed the cpu limit of 4"},
		{queue(1, 2, 4, 3), queue(1, 0, 4, 3), "queue ads: removed the cpu guarantee of 2"},
		{queue(1, 0, 4, 3), queue(1, 0, 3, 3), "queue ads: changed the cpu limit from 4 to 3"},
		{queue(1, 0, 4, 3), queue(1, 0, 2, 3), "queue ads: changed the cpu limit from 4 to 2\n" + above},
		{queue(1, 0, 2, 3), queue(1, 0, 2, 3), "queue ads: nothing has changed\n" + above},
		{queue(1, 0, 0, 0), &rpcpb.Queue{Name: "ads", Weight: 1, Share: true}, "queue ads: changed --share from false to true"},
	} {
		if got := strings.Join(describeQueueChange(c.before, c.after), "\n"); got != c.want {
			t.Errorf("from %v to %v:\n%s\nexpected:\n%s", c.before, c.after, got, c.want)
		}
	}
}
