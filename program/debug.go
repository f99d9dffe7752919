package program

import (
	"context"
	"io"
	"os"
	"slices"
	"syscall"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/program/internal/pyproc"
)

// Debug runs a program for a person at a terminal. It has no deadlines then, and what it prints
// passes no redactor.
type Debug struct {
	Input       *os.File // of the program and of pdb
	Output      io.Writer
	Breakpoints bool // breakpoint() stops, except in the checks of the opening
	OnError     bool // an exception opens pdb
	// With OneBatch, the first shard has the examples of the whole step, as in a plain loop. With
	// Reversed it has those of the last shard first. A stream allows neither.
	OneBatch, Reversed bool
	Origin             *Origin // of a stream that goes on; no store has a record of its parts
	// ReplayFolder is set if the program replays a run. It is a new folder, and gets the files that
	// the program writes: see usercode/diversion.py.
	ReplayFolder string
	Confinement  *Confinement // of a replay; nil: native code can write anywhere
}

// startDebugging gives the terminal to a new process, which ends with ctx also while pdb waits.
func startDebugging(ctx context.Context, p *pyproc.Process, o *Options) error {
	d := o.Debug
	context.AfterFunc(ctx, func() { p.Kill(syscall.SIGKILL) })
	if d.ReplayFolder != "" {
		err := callProcess(ctx, p, o.replay.diversion, nil, pyproc.CallOptions{})
		if err != nil {
			return err
		}
	}
	return callProcess(ctx, p, pyproc.DebugRequest{Breakpoints: d.Breakpoints, OnError: d.OnError}, nil, pyproc.CallOptions{})
}

// drawBatch returns the examples of a shard with Debug.OneBatch.
func (s *Sampler) drawBatch(ctx context.Context, step ringleader.Step, shard ringleader.Shard) ([]int, error) {
	if shard > 0 {
		return nil, nil
	}
	shards := make([][]int, s.what.Shards)
	for i := range shards {
		var err error
		if shards[i], err = s.drawOwn(ctx, step, ringleader.Shard(i)); err != nil {
			return nil, err
		}
	}
	if s.debug.Reversed {
		slices.Reverse(shards)
	}
	return slices.Concat(shards...), nil
}
