package gpucheck

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/worker/device/cuda"
)

// The check opens GPUs only in child processes. cuBLASLt keeps its context until its process ends,
// so the check would otherwise hold every GPU that it has listed, and its own workers could not use
// one in exclusive mode.

// ChildFlag is the hidden flag of `ringleader devices` whose value RunChild takes.
const ChildFlag = "check-child"

// task tells a child process what to do: run the field that is set, or else list the GPUs.
type task struct {
	Comparison *comparison
	Sums       *longSums
}

// outcome is a child's answer, which it prints as the last line of its output, in JSON.
type outcome struct {
	GPUs  []sentInfo
	Found string // the result of a check, as the report shows it
	Error *sentError
}

// sentError carries an error through JSON. It keeps the text, and whether the error wrapped
// cuda.ErrUnsupported or cuda.ErrBuild, so that errors.Is still works in the parent.
type sentError struct {
	Text                   string
	IsUnsupported, IsBuild bool
}

func (e *sentError) Error() string { return e.Text }

func (e *sentError) Is(target error) bool {
	return target == cuda.ErrUnsupported && e.IsUnsupported || target == cuda.ErrBuild && e.IsBuild
}

func packError(err error) *sentError {
	if err == nil {
		return nil
	}
	return &sentError{err.Error(), errors.Is(err, cuda.ErrUnsupported), errors.Is(err, cuda.ErrBuild)}
}

func (e *sentError) unpack() error {
	if e == nil {
		return nil
	}
	return e
}

// sentInfo carries a cuda.Info through JSON. Go's errors cannot be encoded, so each of Info's error
// fields is shadowed by a sentError of the same name.
type sentInfo struct {
	cuda.Info
	Limit, NoLibrary, NoPinning, Problem *sentError
}

// RunChild does the task that a check has passed as the value of ChildFlag.
func RunChild(ctx context.Context, opener open.Opener, text string, out io.Writer) error {
	var t task
	if err := json.Unmarshal([]byte(text), &t); err != nil {
		return fmt.Errorf("--%s: %w", ChildFlag, err)
	}
	if t.Comparison != nil {
		found, err := t.Comparison.run(ctx, opener)
		return json.NewEncoder(out).Encode(outcome{Found: found, Error: packError(err)})
	}
	if t.Sums != nil {
		found, err := t.Sums.run()
		return json.NewEncoder(out).Encode(outcome{Found: found, Error: packError(err)})
	}
	gpus, err := cuda.List()
	o := outcome{Error: packError(err)}
	for _, g := range gpus {
		o.GPUs = append(o.GPUs, sentInfo{g, packError(g.Limit), packError(g.NoLibrary), packError(g.NoPinning), packError(g.Problem)})
	}
	return json.NewEncoder(out).Encode(o)
}

// newCommand returns a command of this binary.
func newCommand(ctx context.Context, opener open.Opener, args ...string) (*exec.Cmd, error) {
	self, err := os.Executable()
	cmd := exec.CommandContext(ctx, self, args...)
	cmd.Env = opener.Environment
	return cmd, err
}

// askChild runs a task in a new process. It returns the task's error, or why the process failed.
func askChild(ctx context.Context, opener open.Opener, t task) (o outcome, _ error) {
	text, err := json.Marshal(t)
	if err != nil {
		return o, err
	}
	cmd, err := newCommand(ctx, opener, "devices", "--"+ChildFlag, string(text))
	if err != nil {
		return o, err
	}
	var messages bytes.Buffer
	cmd.Stderr = &messages
	out, err := cmd.Output()
	if err == nil {
		err = json.Unmarshal(findLastLine(out), &o)
	}
	if err != nil {
		return o, fmt.Errorf("the process that uses the GPU has failed: %w: %.300s", err, bytes.TrimSpace(messages.Bytes()))
	}
	return o, o.Error.unpack()
}

// listGPUs is cuda.List in a child.
func listGPUs(ctx context.Context, opener open.Opener) (gpus []cuda.Info, _ error) {
	o, err := askChild(ctx, opener, task{})
	for _, sent := range o.GPUs {
		g := sent.Info
		g.Limit = sent.Limit.unpack()
		g.NoLibrary = sent.NoLibrary.unpack()
		g.NoPinning = sent.NoPinning.unpack()
		g.Problem = sent.Problem.unpack()
		gpus = append(gpus, g)
	}
	return gpus, err
}
