package program

import (
	"time"

	"github.com/ringleader-dev/ringleader/program/internal/pyproc"
)

// slowOpen is explained at Options.Assemble.
const slowOpen = 30

// openTimeout limits each call that loads or checks the program.
func (o *Options) openTimeout() pyproc.Timeout {
	return pyproc.Timeout{Limit: slowOpen * o.Assemble, Deadline: "assemble"}
}

func (o *Options) evaluationTimeout() pyproc.Timeout {
	return pyproc.Timeout{Limit: o.Evaluate, Deadline: "evaluate"}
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
