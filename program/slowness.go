package program

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"
)

// These causes of a slow job depend on the machine or on times. So they go to the job's log, and
// not to its history, which is the same for each run.

// manyModules is how many modules take about half a second to compile.
const manyModules = 100

// logMissingBytecode names the folders whose modules each start compiles again. A worker keeps no
// cache of bytecode for them: a job that could write to it would run its code in other jobs.
func (p *Program) logMissingBytecode() {
	for _, folder := range slices.Sorted(maps.Keys(p.uncompiled)) {
		if n := p.uncompiled[folder]; n >= manyModules && p.options.Log != nil {
			p.options.Log.Warn(fmt.Sprintf("each start of the program compiles %d modules, because they have no bytecode "+
				"and Python cannot store it; as their owner, run: %s -m compileall -q %s",
				n, cmp.Or(p.options.Python, "python3"), folder))
		}
	}
}

const (
	// smallShard is the time below which the fixed cost of a shard is a large part of it.
	smallShard = 2 * time.Millisecond
	// smallShardLead is how many more requests must have only small shards than a larger one.
	smallShardLead = 100
)

// shardSizes finds a job whose lanes compute several small shards in each step.
type shardSizes struct {
	lead     atomic.Int64
	hasNoted atomic.Bool
}

// areSmall takes the number of shards in a lane's request, and the time of the longest. It returns
// true at most once.
func (s *shardSizes) areSmall(shards int, longest time.Duration) bool {
	if shards == 1 || longest >= smallShard {
		s.lead.Add(-1)
		return false
	}
	return s.lead.Add(1) >= smallShardLead && !s.hasNoted.Swap(true)
}

// logSmallShards advises fewer shards once. The arguments are those of areSmall.
func (s *Source) logSmallShards(shards int, longest time.Duration) {
	if o := &s.program.options; s.shardSizes.areSmall(shards, longest) && o.Log != nil {
		o.Log.Info(fmt.Sprintf("note: each of the %d shards takes under %v, so fewer and larger ones would be faster; "+
			"job init --workers N writes a job with one shard for each of N workers", o.What.Shards, smallShard))
	}
}

// slowUpdateLead is how many more steps must have a slow update than a quick one.
const slowUpdateLead = 10

// logSlowUpdates advises how.update once, if the host's updates take over a tenth of the steps.
func (s *Source) logSlowUpdates(step, update time.Duration) {
	switch {
	case s.slowUpdates >= slowUpdateLead || s.program.options.What.Mixed == "allow":
	case update <= step/10:
		s.slowUpdates--
	default:
		if s.slowUpdates++; s.slowUpdates == slowUpdateLead {
			s.program.warn(fmt.Sprintf("the GPU waits for the optimizer on the host during %d %% of a step; how.update: device "+
				"gives the same weights, and needs up to %d MB more GPU memory", 100*update/step, 1+12*s.model.Size()/1e6))
		}
	}
}
