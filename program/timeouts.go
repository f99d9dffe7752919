package program

import (
	"cmp"
	"time"

	"github.com/ringleader-dev/ringleader/program/internal/pyproc"
)

// slowOpen is explained at Options.Assemble.
const slowOpen = 30

// openTimeout limits each call that loads or checks the program.
func (o *Options) openTimeout() pyproc.Timeout {
	return pyproc.Timeout{Limit: slowOpen * o.Assemble, Deadline: "assemble"}
}

// defaultPatience is how long evaluate may be idle, and how long its data may be away, in a job
// without how.deadlines.evaluate. It may compute for any time then.
const defaultPatience = 10 * time.Minute

func (o *Options) evaluationPatience() time.Duration { return cmp.Or(o.Evaluate, defaultPatience) }

// evaluationLimits limit a call of evaluate, which may wait for a tracker or a download.
func (o *Options) evaluationLimits() pyproc.CallOptions {
	return pyproc.CallOptions{Timeout: pyproc.Timeout{Limit: o.Evaluate, Deadline: "evaluate"}, MayIdle: o.evaluationPatience()}
}

// stepTimeout limits a shard, an update, and each other call of a training step.
func (p *Program) stepTimeout() pyproc.Timeout {
	return pyproc.StepTimeout(time.Duration(p.longest.Load()), p.options.Hang)
}

// recordShard records how long a shard has taken.
func (p *Program) recordShard(took time.Duration) {
	for old := p.longest.Load(); int64(took) > old && !p.longest.CompareAndSwap(old, int64(took)); {
		old = p.longest.Load()
	}
}
