package program

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/littleendian"
	"github.com/ringleader-dev/ringleader/program/internal/pyproc"
)

// beatBytes is the size of one copy, which advances the heartbeat. The copy of a large state takes
// longer than the hang deadline.
const beatBytes = 1 << 20

// beatingReader advances a heartbeat, which may be nil, while it is read.
type beatingReader struct {
	from      io.Reader
	heartbeat *atomic.Uint64
}

func (r beatingReader) Read(b []byte) (int, error) {
	if r.heartbeat != nil {
		r.heartbeat.Add(1)
	}
	return r.from.Read(b[:min(len(b), beatBytes)])
}

// shareState copies the state of a program with its own optimizer to a file that it can map.
func (p *Program) shareState(st *checkpoints.OwnState) (*os.File, error) {
	packed, err := st.Pack()
	if err != nil {
		return nil, err
	}
	file, err := pyproc.MemoryFile("state")
	if err != nil {
		return nil, err
	}
	content := beatingReader{io.NewSectionReader(packed, 0, packed.Size()), p.options.Heartbeat}
	if _, err := io.CopyBuffer(io.NewOffsetWriter(file, 0), content, make([]byte, beatBytes)); err != nil {
		file.Close()
		return nil, fmt.Errorf("copy the state for the program: %w", err)
	}
	return file, nil
}

// readState reads tensors that the program has written to a file.
func (p *Program) readState(file *os.File) (*checkpoints.OwnState, error) {
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	return checkpoints.UnpackOwnState(beatingReader{io.NewSectionReader(file, 0, info.Size()), p.options.Heartbeat}, info.Size())
}

// hookPrefix begins the names of the tensors that the hooks of a trainer keep.
const hookPrefix = checkpoints.OptimizerPrefix + "trainer/"

// shareModel copies the model of a checkpoint to a file that the program can map.
func (p *Program) shareModel(st *checkpoints.State) (*os.File, error) {
	if own := p.options.What.HasOwnOptimizer(); own != (st.Own != nil) {
		return nil, fmt.Errorf("parameters: those of another optimizer than %s", p.options.What.Optimizer.Name)
	} else if own {
		ofHooks := slices.DeleteFunc(slices.Clone(st.Own.Optimizer), func(t checkpoints.RawTensor) bool { return !strings.HasPrefix(t.Name, hookPrefix) })
		return p.shareState(&checkpoints.OwnState{Model: st.Own.Model, Optimizer: ofHooks, Tree: st.Own.Tree})
	}
	params := st.Params
	if len(params) != len(p.Tensors) {
		return nil, fmt.Errorf("parameters: %d tensors; the program's network has %d", len(params), len(p.Tensors))
	}
	file, err := pyproc.MemoryFile("parameters")
	for i, t := range p.Tensors {
		if err == nil && (params[i].Name != t.Name || !slices.Equal(params[i].Shape, t.Shape)) {
			err = fmt.Errorf("parameters: tensor %d is %s %v; the program's network has %s %v",
				i, params[i].Name, params[i].Shape, t.Name, t.Shape)
		}
		if err == nil {
			_, err = file.Write(littleendian.Bytes(params[i].Data))
		}
	}
	if err != nil && file != nil {
		file.Close()
	}
	return file, err
}

// frozenBeside returns what the model has beside some tensors of a state, or nil.
func (p *Program) frozenBeside(state []checkpoints.RawTensor) *checkpoints.Frozen {
	stored := map[string]bool{}
	for _, t := range state {
		stored[t.Name] = true
	}
	constants := slices.DeleteFunc(slices.Clone(p.Constants), func(c checkpoints.Constant) bool { return stored[c.Name] })
	if len(constants) == 0 && len(p.Aliases) == 0 && p.Outline.IsZero() {
		return nil
	}
	return &checkpoints.Frozen{Constants: constants, Aliases: p.Aliases, Source: &p.constants, Outline: p.Outline}
}

// readConstants has a new process, whose tensors have their first values, write some of them.
func (p *Program) readConstants(ctx context.Context, constants []checkpoints.Constant) ([]checkpoints.RawTensor, error) {
	areSmall := constants[0].Bytes() < checkpoints.SharedBytes // then they are always the same
	if known := p.small.Load(); known != nil && areSmall {
		return *known, nil
	}
	file, err := pyproc.MemoryFile("constants")
	if err != nil {
		return nil, err
	}
	defer file.Close()
	var names []string
	for _, c := range constants {
		names = append(names, c.Name)
	}
	process := computeProcess{program: p}
	defer process.close()
	if err := process.call(ctx, pyproc.ConstantsRequest{Names: names}, nil, pyproc.CallOptions{Files: []*os.File{file}}); err != nil {
		return nil, fmt.Errorf("read the program's constants: %w", err)
	}
	st, err := p.readState(file)
	if err != nil {
		return nil, err
	}
	if areSmall {
		p.small.Store(&st.Model)
	}
	return st.Model, nil
}

// Export calls the program's export with the model of a checkpoint, and a directory that exists.
// Errors of the program are an *Error.
func (p *Program) Export(ctx context.Context, st *checkpoints.State, directory string) error {
	file, err := p.shareModel(st)
	if err != nil {
		return err
	}
	defer file.Close()
	process := p.newModelProcess(file)
	defer process.close()
	return process.call(ctx, pyproc.ExportRequest{Step: st.Step, Directory: directory}, nil, pyproc.CallOptions{})
}
