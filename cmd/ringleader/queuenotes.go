package main

import (
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// describeQueueChange returns what `queue set` has done, one line for each effect. before is nil if
// the queue is new.
func describeQueueChange(before, after *rpcpb.Queue) (notes []string) {
	note := func(format string, args ...any) {
		notes = append(notes, "queue "+after.Name+": "+fmt.Sprintf(format, args...))
	}
	if before == nil {
		notes = append(notes, "created queue "+after.Name)
		before = newQueueSettings(after.Name)
	}
	before = proto.CloneOf(before) // quotaOf adds to it
	if before.Weight != after.Weight {
		note("changed the weight from %d to %d", before.Weight, after.Weight)
	}
	if before.Share != after.Share {
		note("changed --share from %t to %t", before.Share, after.Share)
	}
	for _, quota := range after.Quotas {
		old := quotaOf(before, quota.Device)
		if old.Guarantee != quota.Guarantee {
			note("%s", describeQuotaChange(quota.Device+" guarantee", old.Guarantee, quota.Guarantee))
		}
		if old.Limit != quota.Limit {
			note("%s", describeQuotaChange(quota.Device+" limit", old.Limit, quota.Limit))
		}
	}
	if len(notes) == 0 {
		note("nothing has changed")
	}
	for _, quota := range after.Quotas {
		if quota.Limit > 0 && quota.Used > quota.Limit {
			note("its running jobs keep their %d %s workers, although the limit is %d; "+
				"to shrink a job, run: ringleader job set ID how.workers.max=N", quota.Used, quota.Device, quota.Limit)
		}
	}
	return notes
}

// describeQuotaChange describes the change of a guarantee or a limit. 0 means that there is none.
func describeQuotaChange(name string, before, after int32) string {
	switch {
	case after == 0:
		return fmt.Sprintf("removed the %s of %d", name, before)
	case before == 0:
		return fmt.Sprintf("set the %s to %d", name, after)
	}
	return fmt.Sprintf("changed the %s from %d to %d", name, before, after)
}
