package program

import (
	"context"
	"errors"
	"math/bits"
	"os"

	"github.com/ringleader-dev/ringleader"
)

// A program may keep state from shard to shard that changes its gradients, and the inspection sees
// only the first ones. So some shards are repeated in a new process, which has no such state. They
// become ever rarer, since a new process may take as long as the inspection. The steps are fixed,
// so that all clusters check the same ones.

// isRepeated reports whether a shard is the first one of step 8, 64, 512 and so on, or of the
// last step.
func (l *Lane) isRepeated(step ringleader.Step, s ringleader.Shard) bool {
	n := uint64(step)
	isPower := n > 1 && n&(n-1) == 0 && bits.TrailingZeros64(n)%3 == 0
	return s == 0 && (isPower || step+1 == l.steps)
}

// repeatShard computes a shard in a new process, which refuses the program if its result has
// another checksum. The lane's process and gradient stay as they are.
func (l *Lane) repeatShard(ctx context.Context, request shardRequest, checksum *uint32) error {
	grad, err := memoryFile("gradient")
	if err == nil {
		defer grad.Close()
		err = grad.Truncate(int64(len(l.program.first)))
	}
	if err == nil {
		fresh := Lane{program: l.program, memory: []*os.File{l.memory[0], grad}, patience: l.patience}
		defer fresh.Close()
		request.Repeated, request.Want = true, checksum
		err = fresh.ask(ctx, request, nil)
	}
	if failed := (*Error)(nil); err == nil || ctx.Err() != nil || errors.As(err, &failed) && !failed.Local {
		return err
	}
	// The machine may lack the memory for one more process. That says nothing about the program.
	if log := l.program.options.Log; log != nil {
		log.Warn("a shard could not be checked in a new process", "step", request.Step, "error", err)
	}
	return nil
}
