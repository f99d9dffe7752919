package program

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/program/internal/pyproc"
)

// DriverOptions say how to run a file with a trainer of Lightning or Hugging Face.
type DriverOptions struct {
	// Program has the file and its text. With Processes 0, the trainer's arguments decide.
	Program     job.Program
	ISA         string   // what.isa
	Python      string   // empty: python3
	Environment []string // NAME=VALUE
	Resumes     bool     // the job has a checkpoint, so the script's own wish to resume is met
	Input       *os.File
	Output      *os.File
	Errors      *os.File
}

// Driver is the user's file, which runs on the terminal and waits in its call of fit or train.
// server/driver.py is the other side.
type Driver struct {
	cmd      *exec.Cmd
	file     string
	program  job.Program
	requests *os.File
	answers  *os.File
	decoder  *json.Decoder
	state    *os.File // that the script has asked for
}

// Derived is what a trainer says about its job.
type Derived struct {
	Job      json.RawMessage // a job file without the place and the config of its program
	Examples string          // see Description.Sampled
	GPUs     string          // CUDA_VISIBLE_DEVICES as the script wants it; empty: any
	Note     string          // about the batch of Job, which opening the job repeats; may be empty
	Read     map[string]bool // see Prelude
}

// Prelude is what a script has done in its driver. That runs first and builds the script's caches,
// so the loading sees neither their making nor their sources.
type Prelude struct {
	Began time.Time       // zero: the program has not run in a driver
	Read  map[string]bool // its files; true if the user's own code has named one
}

// ScriptError says that the user's file has failed by itself, and has printed why.
type ScriptError struct {
	File string
	Code int // of its exit; 128 and more for a signal
}

func (e *ScriptError) Error() string {
	return fmt.Sprintf("%s has ended with exit code %d", e.File, e.Code)
}

// endLimit is how long a script may take to end after a signal.
const endLimit = 10 * time.Second

// StartDriver starts the file. It is killed soon after ctx ends. The caller closes the driver.
func StartDriver(ctx context.Context, o DriverOptions) (_ *Driver, err error) {
	d := &Driver{file: filepath.Base(o.Program.File), program: o.Program}
	var given [3]*os.File // the archive, and the other ends of the pipes
	defer func() {
		for _, f := range given {
			f.Close()
		}
		if err != nil {
			d.Close()
		}
	}()
	host, err := findArithmetic(ctx, Options{What: job.What{Program: o.Program, ISA: o.ISA}, Python: o.Python, Environment: o.Environment, Hang: openLimit})
	if err != nil {
		return nil, err
	}
	archive, err := pythonArchive()
	if err != nil {
		return nil, err
	}
	var errs [5]error
	given[0], errs[0] = pyproc.MemoryFile("ringleader.zip")
	given[1], d.requests, errs[1] = os.Pipe()
	d.answers, given[2], errs[2] = os.Pipe()
	d.state, errs[3] = pyproc.MemoryFile("state")
	_, errs[4] = given[0].Write(archive)
	if err := cmp.Or(errs[:]...); err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, cmp.Or(o.Python, "python3"), "/proc/self/fd/3", "drive")
	cmd.ExtraFiles, cmd.Stdin, cmd.Stdout, cmd.Stderr = append(given[:], d.state), o.Input, o.Output, o.Errors
	// As in the workers, sets have one order, and a question about the GPU does not start CUDA.
	cmd.Env = append(host.applyTo(withoutLauncher(o.Environment)), "PYTHONHASHSEED=0", "PYTORCH_NVML_BASED_CUDA_CHECK=1")
	cmd.Env, cmd.Dir = append(cmd.Env, o.Program.Env.Entries()...), o.Program.Project
	// Ctrl-C reaches the script by itself, and it may want to clean up.
	cmd.Cancel, cmd.WaitDelay = func() error { return nil }, endLimit
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("how.python: %w; want the interpreter that has the script's packages", err)
	}
	d.cmd, d.decoder = cmd, json.NewDecoder(d.answers)
	p := &o.Program
	return d, json.NewEncoder(d.requests).Encode(map[string]any{
		"file": p.File, "source": p.Source, "config": p.Config, "script": p.Script, "project": p.Project,
		"nproc": p.Processes, "waive": append([]string{}, p.TrainerWaivers().List()...), "resumes": o.Resumes,
		"corrections": p.Corrections, "module": p.Module, "objection_waivers": append([]string{}, p.ObjectionWaivers()...),
	})
}

// driverMessage is what a script says.
type driverMessage struct {
	Derived
	Load       *ringleader.Step // whose state it wants
	Error      string
	Objections []objection.Objection // that have caused Error
}

// receive reads the next message. If the process has ended instead, the error says how.
func (d *Driver) receive() (m driverMessage, err error) {
	if err := d.decoder.Decode(&m); err != nil {
		return m, cmp.Or(d.wait(), io.EOF)
	}
	if m.Error != "" {
		return m, addWaivers(&Error{Text: m.Error, objections: m.Objections}, &d.program)
	}
	return m, nil
}

func (d *Driver) wait() error {
	err := d.cmd.Wait()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		if status, _ := exit.Sys().(syscall.WaitStatus); status.Signaled() {
			return &ScriptError{d.file, 128 + int(status.Signal())}
		}
		return &ScriptError{d.file, exit.ExitCode()}
	}
	return err
}

// Derive waits until the file has reached its trainer. A refusal is an *Error.
func (d *Driver) Derive() (Derived, error) {
	m, err := d.receive()
	if errors.Is(err, io.EOF) {
		err = &Error{Text: d.file + " has ended before its call of fit or train"}
	}
	return m.Derived, err
}

// Result has the checkpoints of a job that has ended.
type Result struct {
	Last    ringleader.Step   `json:"last"`
	Best    []ringleader.Step `json:"best,omitempty"`    // the best one first
	Scores  []float64         `json:"scores,omitempty"`  // of those
	Kept    []ringleader.Step `json:"kept,omitempty"`    // by how.checkpoint.keep_every
	Outputs string            `json:"outputs,omitempty"` // a folder: see FetchHookFiles
	// Numbers has what the evaluation of each of Best has returned. A step's own state lacks that
	// if its trainer validates between the accumulated batches of the next one.
	Numbers []map[string]float64 `json:"numbers,omitempty"`

	Load func(ringleader.Step) (*checkpoints.State, error) `json:"-"`
}

// Finish gives the script the states that it asks for, one at a time, and waits for its end.
func (d *Driver) Finish(r Result) error {
	text, err := json.Marshal(r)
	if err != nil {
		return fmt.Errorf("give %s the scores of its checkpoints: %w", d.file, err)
	}
	_, _ = d.requests.Write(append(text, '\n')) // receive says how a process has ended
	for {
		m, err := d.receive()
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		if m.Load == nil {
			continue
		}
		if err := d.writeState(r, *m.Load); err != nil {
			return fmt.Errorf("copy the state of step %d for %s: %w", *m.Load, d.file, err)
		}
		_, _ = io.WriteString(d.requests, "{}\n")
	}
}

func (d *Driver) writeState(r Result, step ringleader.Step) error {
	st, err := r.Load(step)
	if err != nil {
		return err
	}
	packed, err := st.Own.Pack()
	if err != nil {
		return err
	}
	_, err = io.Copy(io.NewOffsetWriter(d.state, 0), io.NewSectionReader(packed, 0, packed.Size()))
	return err
}

// Close ends a script that still waits, without running more of it.
func (d *Driver) Close() {
	d.requests.Close()
	if d.cmd != nil && d.cmd.ProcessState == nil {
		kill := time.AfterFunc(endLimit, func() { _ = d.cmd.Process.Kill() })
		_ = d.cmd.Wait() // the caller has its own result
		kill.Stop()
	}
	d.state.Close()
	d.answers.Close()
}
