package program

import (
	"context"
	"io"
	"maps"
	"math/bits"
	"os"
	"slices"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/internal/counter"
	"github.com/ringleader-dev/ringleader/program/internal/pyproc"
)

// A program may keep state that the job does not know, and the inspection sees only the first
// gradients. So at some steps a new process, which has no such state, repeats the first shard and
// the program's own update. These steps become ever rarer, since a new process may take as long as
// the inspection. They follow from the seed: all clusters check the same ones, and no period of a
// program hides from them.

// isChecked reports whether a step is the last one, or the chosen one among the steps 8 to 15, 64
// to 127, 512 to 1023 and so on.
func (p *Program) isChecked(step ringleader.Step) bool {
	if step+1 == p.steps {
		return true
	}
	power := bits.Len64(uint64(step)) - 1
	if power < 3 || power%3 != 0 {
		return false
	}
	key := counter.Key(p.options.What.Seed, counter.Program)
	return int(step) == 1<<power+counter.Below(key, uint64(power), 1<<power)
}

// repeatsLostUpdate reports whether a trainer repeats the last update before its job went back.
// The members may have differed after it. They compare only hashes; a check names the attribute.
// The caller holds mu.
func (k *keeper) repeatsLostUpdate(step ringleader.Step) bool {
	if step < k.step {
		k.lostAt = k.step
	}
	return k.source.program.Trainer && step+1 == k.lostAt
}

// updateTwice makes an update, and repeats it in a new process that has loaded the state from
// before. That process refuses the program if it gets another state, and otherwise goes on.
func (k *keeper) updateTwice(ctx context.Context, request pyproc.UpdateRequest, grad *os.File) (answer published, err error) {
	if err := k.copyState(ctx); err != nil {
		return answer, err
	}
	mean, err := memoryFileLike(grad)
	if err != nil {
		return answer, err
	}
	defer mean.Close()
	// The update may change the gradient, as clipping does.
	if err := k.source.program.copyFile(mean, grad); err != nil {
		return answer, err
	}
	request.Check = true
	first, err := k.sendUpdate(ctx, request, grad)
	if err != nil {
		return answer, err
	}
	if err := k.startProcess(ctx, k.safe, nil); err != nil {
		return answer, err
	}
	defer clear(k.repeats)
	for _, shard := range slices.Sorted(maps.Keys(k.repeats)) {
		if repeat := k.repeats[shard]; repeat.Step == request.Step {
			if err := k.change(ctx, pyproc.GradientRequest(repeat), nil, grad); err != nil {
				return answer, err
			}
		}
	}
	if err := k.source.program.copyFile(grad, mean); err != nil {
		return answer, err
	}
	if k.rows != nil {
		if err := k.change(ctx, k.rows, nil); err != nil {
			return answer, err
		}
	}
	request.Want = first.Proof
	answer, err = k.sendUpdate(ctx, request, grad)
	for name, value := range answer.Logged {
		if value != first.Logged[name] {
			k.unsteady[name] = true
		}
	}
	answer.unrepeated = first.Bookkeeping.listDiffering(answer.Bookkeeping)
	return answer, err
}

// memoryFileLike returns a file of zeros that has the size of another one.
func memoryFileLike(other *os.File) (*os.File, error) {
	info, err := other.Stat()
	if err != nil {
		return nil, err
	}
	file, err := pyproc.MemoryFile("gradient")
	if err == nil {
		if err = file.Truncate(info.Size()); err != nil {
			file.Close()
		}
	}
	return file, err
}

// copyFile overwrites a file from its start.
func (p *Program) copyFile(to, from *os.File) error {
	content := beatingReader{io.NewSectionReader(from, 0, 1<<62), p.options.Heartbeat}
	_, err := io.CopyBuffer(io.NewOffsetWriter(to, 0), content, make([]byte, beatBytes))
	return err
}
