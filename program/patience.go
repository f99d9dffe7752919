package program

import "time"

// A shard counts as an endless loop if it takes slowShard times as long as the longest one so
// far, and busyHangs times Options.Hang. Options.Assemble explains slowOpen.
const (
	slowShard = 100
	busyHangs = 60
	slowOpen  = 30
)

// findPatience returns how long a shard may compute.
func (p *Program) findPatience() patience {
	if p.options.Hang == 0 {
		return patience{}
	}
	return patience{max(slowShard*time.Duration(p.longest.Load()), busyHangs*p.options.Hang), "hang"}
}

// recordShard records how long a shard has taken.
func (p *Program) recordShard(took time.Duration) {
	for old := p.longest.Load(); int64(took) > old && !p.longest.CompareAndSwap(old, int64(took)); {
		old = p.longest.Load()
	}
}

func (o *Options) evaluationPatience() patience { return patience{o.Evaluate, "evaluate"} }

// paces has how long the calls of a process with a GPU take, by operation. A GPU that hangs looks
// like one that computes, and the program's patience includes the start of CUDA.
type paces map[string]pace

type pace struct {
	calls   int
	longest time.Duration // without the first call, if there are others
}

func (p paces) record(op string, took time.Duration) {
	old := p[op]
	if old.calls > 1 {
		took = max(took, old.longest)
	}
	p[op] = pace{old.calls + 1, took}
}

// shorten returns the patience for an operation that the process has done before.
func (p paces) shorten(op string, given patience, hang time.Duration) patience {
	if known := p[op]; known.calls > 0 && given.deadline == "hang" {
		given.limit = min(given.limit, max(slowShard*known.longest, busyHangs*hang))
	}
	return given
}

// nameOperation returns the field "op" of a request.
func nameOperation(request any) string {
	switch r := request.(type) {
	case map[string]any:
		op, _ := r["op"].(string)
		return op
	case shardRequest:
		if r.Joint {
			return "joint_loss"
		}
		return r.Op
	case shardsRequest:
		return r.Op
	case updateRequest:
		if r.Check {
			return "checked update"
		}
		return r.Op
	}
	return ""
}
