// Package program runs the Python program of a job: a user's network, loss and data set.
//
// Open starts the user's Python, which opens the program once. Each Lane is a copy of that process.
// It computes gradients in memory that it shares with this one. A lane that has died is replaced in
// milliseconds. Nothing of Ringleader has to be installed for the user's Python: the other side of
// this package, the folder python, is part of the binary.
package program

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/exact"
	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/internal/project"
	"github.com/ringleader-dev/ringleader/internal/pyenv"
	"github.com/ringleader-dev/ringleader/internal/sandbox"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/program/internal/parts"
	"github.com/ringleader-dev/ringleader/training"
)

// Options describe a program and how to run it.
type Options struct {
	What   job.What // with a program
	Python string   // interpreter; empty: python3
	// Hang is how long a lane may go without using a processor. The program may do so for openLimit
	// while it is opened.
	Hang time.Duration
	// Assemble is the time in which the program should be open. It counts as an endless loop if it
	// takes slowOpen times as long to be opened, or for its first gradients; 0: no limit.
	Assemble  time.Duration
	Evaluate  time.Duration  // how long evaluate may take; 0: any time
	Heartbeat *atomic.Uint64 // advanced while the program computes; may be nil
	User      string         // name of the user that runs the program; empty: this process's
	// variables of the program's environment, NAME=VALUE; those with secrets are left out
	Environment []string
	Secrets     job.Secrets  // further variables, whose values are hidden in what the program says
	Job         string       // Job sets $RINGLEADER_JOB_ID. It is empty until the job has an id.
	Device      string       // on which the program computes: cpu, or cuda:N; empty: cpu
	Log         *slog.Logger // for replaced lanes and printed lines; nil: print to stderr
	// Data is the data set of Ringleader on which the program trains; nil: it has one of its own.
	// Only Open reads it.
	Data *dataset.Dataset
	// Advise fills in Description.Notes and DataSample, which takes some further shards' time.
	Advise bool
	// Impatient: Open does not wait for a stream whose data is away.
	Impatient bool
	// Note, which may be nil, adds a note to the job's history. Any goroutine may call it.
	Note func(text string)
	// UseStore is that of training.Host. It gets the outputs of evaluate, and has the list of a
	// stream's parts; nil: there is no store.
	UseStore func(ctx context.Context, do func(context.Context, checkpoints.Store) error) error
	// Recompute is how.recompute: a lane encodes a shard again instead of keeping its graph.
	Recompute bool
	// Checkpoint says which number of evaluate is the score.
	Checkpoint job.Checkpoint
	// MeasureTowers evaluates a program that has no function evaluate, with embedders of its model.
	// It may be nil.
	MeasureTowers func(context.Context, func(context.Context) (*Embedder, error)) (training.Evaluation, error)
	// Sandbox starts the interpreter, as its own user in the place of User; nil: unconfined.
	Sandbox *sandbox.Sandbox
	// OpenStore opens the place of What.Program.Archive, if the program has one.
	OpenStore    func(ctx context.Context, url string) (checkpoints.Store, error)
	Environments string // directory for What.Program.Environment; empty: the user's cache
	// EnvironmentsSize bounds the bytes of Environments; 0: a quarter of the disk.
	EnvironmentsSize int64
	Debug            *Debug // nil: the program has no terminal
	// Continues has no effect: Advise accepts a lock file that is out of date for every run.
	Continues bool

	// Origin is the checkpoint whose stream the job goes on with, for Advise; nil: none.
	Origin *Origin

	record    *parts.Record       // of a stream that was opened before
	isApart   bool                // see parts.Record
	imports   []string            // names of the packages to hash
	sequences *sequences          // of Data
	access    sandbox.Access      // to the project and the environment
	redactor  *printable.Redactor // of Secrets
}

// Description is what the program is, once it is open.
type Description struct {
	Tensors  []Tensor `json:"tensors"` // what training changes, in order
	Examples int      `json:"-"`       // length of the data set, or parts of the stream
	// hash of the number of examples, some of them, the first parameters, and what stays constant
	Fingerprint string `json:"fingerprint"`
	Versions    string `json:"versions"` // of Python and of the library that computes
	// hash of the first gradient: machines that compute other bits get another one
	Gradient    string `json:"gradient"`
	Evaluates   bool   `json:"evaluates"`  // the program has a function evaluate
	Embeds      bool   `json:"embeds"`     // it has the functions users and items
	Exports     bool   `json:"exports"`    // it has a function export
	UsesEpochs  bool   `json:"epochs"`     // a function has the parameter epoch or steps_per_epoch
	HasSchedule bool   `json:"schedules"`  // its optimizer or update has the parameter steps
	Joint       bool   `json:"-"`          // it has encode and joint_loss in the place of loss
	Statistics  bool   `json:"statistics"` // its model has running statistics
	Extras      bool   `json:"extras"`     // its shards have a Gradient.Extra

	Constants []checkpoints.Constant `json:"constants"` // the tensors that are not trained
	Aliases   map[string]string      `json:"aliases"`   // see checkpoints.Frozen
	Outline   checkpoints.Outline    `json:"outline"`
	// With its own optimizer: all tensors of the model, without hashes, and the parts of the first
	// gradient.
	Model  []checkpoints.Constant `json:"model"`
	Summed []Tensor               `json:"summed"`
	// With what.program.sparse: the trained weights of the layers that have sparse=True.
	Tables []string `json:"tables"`
	// With what.validate: the numbers of evaluate by which its schedulers step.
	Monitors []string `json:"monitors"`
	// Embeddings has the weights of all nn.Embedding and nn.EmbeddingBag, which may grow.
	Embeddings []string `json:"embeddings"`

	Files      []string `json:"files"`  // that the program has read while it was opened
	Notes      []string `json:"notes"`  // what the user should know
	DataSample string   `json:"sample"` // see job.Program
	// With Advise and without a project: the SHA-256 of the modules that it imports, by name.
	Modules map[string]string `json:"modules"`
	// With Advise: all packages that it imports from elsewhere. For a worker: those of the job.
	Imports map[string]Import `json:"imports"`

	inspection time.Duration // how long the first gradients took
	stream     *openedStream // nil without a stream
}

// Tensor is a parameter, or a running statistic.
type Tensor struct {
	Name      string `json:"name"`
	Shape     []int  `json:"shape"`
	Statistic bool   `json:"statistic"` // see training.Tensor
}

// Program is an opened program.
type Program struct {
	Description
	options Options
	first   []byte // the first parameters, as float32; nil if released, or with its own optimizer
	sampler *Sampler
	steps   ringleader.Step // of the job
	// of the shards in the present step; nil without a stream
	positions atomic.Pointer[[]checkpoints.Position]

	constants checkpoints.ConstantSource
	small     atomic.Pointer[[]checkpoints.RawTensor] // the constants that each checkpoint has
	// A lane has written to protected memory, so new ones compare the model after each shard.
	hashInsteadOfMprotect atomic.Bool
	printed               atomic.Pointer[output] // of opener, whose lock may be held for long

	mu          sync.Mutex // of first and the fields below
	opener      *process
	lacksTables bool // see forgetTables

	releases    []func()           // of the project and the environment
	environment *pyenv.Environment // nil: the program has none
	folders     *folders           // to which the program writes

	longest atomic.Int64 // nanoseconds of the longest shard so far, or of the inspection
}

// openLimit is how long a program may wait while it is opened, for example for a download.
const openLimit = time.Minute

// Open starts the interpreter, opens the program and computes first gradients. Errors of the
// program are an *Error: it also refuses a program whose gradients depend on more than their
// arguments.
func Open(ctx context.Context, o Options) (*Program, error) {
	if o.hideSecrets(); o.Debug != nil {
		o.Hang, o.Assemble, o.Origin = 0, 0, cmp.Or(o.Origin, o.Debug.Origin)
	}
	p := &Program{options: o}
	err := p.setUpProject(ctx)
	if err == nil && o.Data != nil {
		p.options.sequences, err = loadSequences(ctx, o.Data)
	}
	if err == nil {
		unread := p.options.loadRecord(ctx)
		err = p.openPatiently(ctx)
		if err == nil && unread != nil && !SameData(p.DataSample, o.What.Program.DataSample) {
			p.opener.end()
			_, err = unix.Munmap(p.first), unread
		}
		err = p.explainEnvironment(err)
	}
	if err != nil {
		p.options.sequences.close()
		p.releaseProject()
		return nil, err
	}
	p.printed.Store(p.opener.printed)
	p.followDescription()
	return p, nil
}

// openPatiently opens the program, and waits for a stream whose data is away. The wait has a limit,
// since a wrong address looks like an outage.
func (p *Program) openPatiently(ctx context.Context) (err error) {
	o, began := &p.options, time.Now()
	limit := max(o.Hang, openLimit)
	for pause := time.Second / 2; ; pause = min(2*pause, limit/8) {
		p.opener, p.Description, p.first, err = openProgram(ctx, o)
		if !o.What.Program.Stream || o.Impatient || !errors.As(err, new(awayError)) {
			return err
		}
		if time.Since(began) >= limit {
			return fmt.Errorf("%w; the data has been away for %v; a longer how.deadlines.hang waits longer", err, limit)
		}
		if o.Log != nil {
			o.Log.Warn("the opening waits for the stream's data", "limit", limit, "error", err)
		} else {
			fmt.Fprintf(os.Stderr, "note: the opening waits up to %v for the stream's data: %v\n", limit, err)
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(pause):
		}
	}
}

// followDescription sets the fields that follow from the description.
func (p *Program) followDescription() {
	p.recordShard(p.inspection)
	if p.stream != nil { // for reopen
		p.options.record, p.options.isApart = p.stream.record, p.stream.record.Apart
	}
	p.sampler, p.constants.Read = NewSampler(p.options.What, p.Examples), p.readConstants
	p.steps, p.sampler.heartbeat, p.sampler.debug = p.sampler.Steps(), p.options.Heartbeat, p.options.Debug
}

// openProgram starts a process that opens the program. The first parameters are mapped memory.
func openProgram(ctx context.Context, o *Options) (*process, Description, []byte, error) {
	patient := *o
	if o.Debug == nil {
		patient.Hang = max(o.Hang, openLimit)
	}
	opener, err := startPython(&patient)
	if err != nil {
		return nil, Description{}, nil, err
	}
	d, first, err := opener.open(ctx, &patient)
	if err != nil {
		err = opener.endAfter(ctx, err)
		if errors.Is(err, errLacksThreads) && !o.isApart {
			patient.isApart = true
			return openProgram(ctx, &patient)
		}
		return nil, d, nil, err
	}
	opener.patience = patience{} // its hang stays long: a lane with a GPU may need seconds to end
	return opener, d, first, nil
}

// open opens the program, and inspects it in a copy of the process.
func (p *process) open(ctx context.Context, o *Options) (d Description, first []byte, err error) {
	p.patience = patience{slowOpen * o.Assemble, "assemble"}
	if o.Debug != nil {
		if err := p.startDebugging(ctx, o.Debug); err != nil {
			return d, nil, err
		}
	}
	w := &o.What.Program
	request := map[string]any{
		"op": "open", "file": w.File, "source": w.Source, "config": w.Config, "seed": seedOf(&o.What),
		"device": o.torchDevice(), "recipe": o.What.HasOwnOptimizer(), "withheld": o.listWithheld(),
		"project": w.Project, "files": project.ReadHashes(w.Files), "sparse": w.Sparse, "shards": o.What.Shards,
	}
	request["plan"] = describePlan(&o.What)
	if w.Stream {
		request["stream"] = describeStream(o)
	}
	var files []*os.File
	if s := o.sequences; s != nil {
		request["data"], request["items"], files = s.digest, s.items, []*os.File{s.file}
	}
	var opened struct {
		Examples int
		Joint    bool
	}
	if err := p.call(ctx, request, &opened, files...); err != nil {
		return d, nil, err
	}
	d.Examples, d.Joint = opened.Examples, opened.Joint
	what := o.What
	if what.Program.Shuffle == job.ShuffleAll {
		what.Program.Shuffle = "" // the inspection may decide it, and must repeat on the workers
	}
	sampler := NewSampler(what, d.Examples)
	sampler.heartbeat = o.Heartbeat
	if err := checkLength(&what, d.Examples); err != nil {
		return d, nil, err
	}
	var left struct { // open by the program
		Threads, Native []string
		Sockets         int
	}
	request = map[string]any{"op": "model", "steps": sampler.Steps(), "steps_per_epoch": sampler.stepsOfEpoch(), "validates": what.Validates()}
	if err := p.call(ctx, request, &left); err != nil {
		return d, nil, err
	}
	p.threads = left.Threads
	var start []checkpoints.Position
	if w.Stream {
		if d.stream, err = p.openStream(ctx, o, left.Native); err != nil {
			return d, nil, err
		}
		d.Examples, start = len(d.stream.places), d.stream.record.Start
	}
	file, err := memoryFile("first parameters")
	if err != nil {
		return d, nil, err
	}
	defer file.Close()
	shards := []shardRequest{}
	// A small data set leaves the first shards empty. A joint loss may need all examples.
	for s := ringleader.Shard(0); int(s) < what.Shards && (len(shards) < 2 || d.Joint); s++ {
		indices, err := sampler.drawIndices(ctx, 0, s)
		if err != nil {
			return d, nil, err
		}
		if len(indices) > 0 && (start == nil || !start[s].HasEnded()) {
			shard := newShardRequest(&o.What, 0, s, indices)
			shard.Doubts = !o.isOnHost()
			shards = append(shards, shard)
		}
	}
	lane, err := p.fork(o)
	if err != nil {
		return d, nil, err
	}
	lane.patience = p.patience
	began := time.Now()
	request = map[string]any{
		"op": "inspect", "shards": shards, "advise": o.Advise, "imports": append([]string{}, o.imports...),
		"sample": sampledExamples(w.DataSample), "batch": what.UsersPerShard, "bits": exact.KeptBits(what.Reduction, what.Shards),
		"statistics": w.Stream && d.stream.record.Statistics,
	}
	if err = lane.call(ctx, request, &d, file); isDoubted(err) {
		lane.end()
		if lane, err = p.fork(o); err != nil {
			return d, nil, err
		}
		lane.patience = p.patience
		for i := range shards {
			shards[i].Doubts = false
		}
		err = lane.call(ctx, request, &d, file)
	}
	if err != nil {
		return d, nil, lane.endAfter(ctx, err)
	}
	d.inspection = time.Since(began)
	if w.Stream {
		d.DataSample, d.stream.record.Statistics = d.stream.record.Sample, d.Statistics
		if o.Advise {
			d.Notes = append(d.Notes, d.stream.notes...)
		}
	}
	lane.end()
	if o.Advise && left.Sockets > 0 {
		d.Notes = append(d.Notes, filepath.Base(w.File)+" keeps a socket open, which all lanes share; "+
			"if examples come through it, open it in data[i], once for each process")
	}
	if !o.What.HasOwnOptimizer() {
		first, err = mapFile(file)
	}
	return d, first, err
}

// FirstParameters returns the values with which the parameters begin, as float32 in the order of
// Tensors. They are valid until Close.
func (p *Program) FirstParameters() []byte { return p.first }

// Close ends the program and its lanes.
func (p *Program) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.opener.end()
	_ = unix.Munmap(p.first)
	p.first = nil
	p.options.sequences.close()
	p.releaseProject()
}

// fork makes a process for a lane. If the process that has opened the program is dead, fork first
// opens the program again.
func (p *Program) fork(ctx context.Context) (*process, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	lane, err := p.opener.fork(&p.options)
	if err == nil {
		return lane, nil
	}
	forgotten := p.first == nil
	if err := p.reopen(ctx); err != nil {
		return nil, err
	}
	if forgotten {
		p.forgetFirstLocked()
	}
	return p.opener.fork(&p.options)
}

// reopen replaces the process that has opened the program, and so ends all lanes. The caller
// holds mu.
func (p *Program) reopen(ctx context.Context) error {
	opener, again, first, err := openProgram(ctx, &p.options)
	if err != nil {
		return fmt.Errorf("open the program again: %w", err)
	}
	if p.first == nil {
		p.first, first = first, nil
	}
	_ = unix.Munmap(first) // the same as before
	if again.Fingerprint != p.Fingerprint || !SameData(again.DataSample, p.DataSample) {
		opener.end()
		p.forgetFirstLocked()
		return fmt.Errorf("open the program again: its examples, first parameters or constants have changed: digest %s, before %s", again.Fingerprint, p.Fingerprint)
	}
	p.opener.end()
	p.opener, p.lacksTables = opener, false
	p.printed.Store(opener.printed)
	return nil
}

// forgetFirst releases the first parameters, here and in Python. Only step 0 needs them.
func (p *Program) forgetFirst() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.forgetFirstLocked()
}

func (p *Program) forgetFirstLocked() {
	if p.first != nil {
		_ = unix.Munmap(p.first)
		p.first = nil
		// If the process is dead, the next fork finds that out.
		_ = p.opener.call(context.Background(), map[string]any{"op": "forget"}, nil)
	}
}

// copyFirst writes the first parameters. If they were released, it opens the program again.
func (p *Program) copyFirst(to []byte) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.first == nil {
		if err := p.reopen(context.Background()); err != nil {
			return err
		}
	}
	if len(p.first) != len(to) {
		return fmt.Errorf("initialise %d parameters: the program has %d bytes", len(to)/4, len(p.first))
	}
	// Go cannot interrupt a copy. One of gigabytes would hold up the garbage collector, and with it
	// all goroutines, for longer than the worker's lease.
	for chunk := range slices.Chunk(p.first, 1<<20) {
		to = to[copy(to, chunk):]
	}
	return nil
}

func memoryFile(name string) (*os.File, error) {
	fd, err := unix.MemfdCreate(name, unix.MFD_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("allocate shared memory: %w", err)
	}
	return os.NewFile(uintptr(fd), name), nil
}

// mapFile maps a file for reading.
func mapFile(file *os.File) ([]byte, error) {
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	memory, err := unix.Mmap(int(file.Fd()), 0, int(info.Size()), unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return nil, fmt.Errorf("map shared memory: %w", err)
	}
	return memory, nil
}
