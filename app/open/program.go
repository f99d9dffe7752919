package open

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/project"
	"github.com/ringleader-dev/ringleader/program"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// pinProgram is PinData for a job with a program. It opens the program, and stores in the job what
// all workers must find. Without a GPU it cannot know the bits of a job for GPUs, and stores
// nothing: a worker completes the job.
func (j Opening) pinProgram(ctx context.Context, spec *job.Spec) (_ training.Trainable, err error) {
	w := &spec.What
	if w.Program.Source == "" {
		source, err := os.ReadFile(w.Program.File)
		if err != nil {
			return nil, exitcode.With(exitcode.Input, fmt.Errorf("what.program.file: %w", err))
		}
		w.Program.Source = string(source)
	}
	began := time.Now()
	selected, err := j.pinProject(ctx, spec)
	if err != nil {
		return nil, exitcode.With(exitcode.Input, err)
	}
	if err := spec.Validate(); err != nil { // the file may be too long
		return nil, exitcode.With(exitcode.Input, err)
	}
	if _, err := job.ReadSecrets(spec.How.Secrets, j.Opener.Environment); err != nil {
		return nil, exitcode.With(exitcode.Input, &program.Error{Text: err.Error(), Local: true})
	}
	data, closeData, err := j.Opener.openProgramData(ctx, w.Data)
	if err != nil {
		return nil, fmt.Errorf("what.data: %w", err)
	}
	defer func() { err = errors.Join(err, closeData()) }()
	if data != nil {
		w.DataVersion = new(data.Meta()).FindNewVersion()
	}
	elsewhere := j.Opener.ProgramDevice == "" && spec.How.Device == "cuda"
	if elsewhere && j.Opener.CountGPUs() > 0 {
		j.Opener.ProgramDevice, elsewhere = "cuda", false
	}
	options := j.Opener.programOptions(*spec, data)
	options.Copy, options.Files = j.Copy, j.files
	options.Impatient, options.Debug, options.Prelude = j.Impatient, j.Debug, j.Prelude
	options.Advise, options.What.Program.DataSample = true, ""
	options.ListsUsage = j.StoresFiles && w.Program.Archive == ""
	options.What.Program.Host = w.ProgramHost()
	if options.What.Program.Corrections, err = j.ChooseCorrections(ctx, j.Opener.Stores, w.Program, j.Resumed); err != nil {
		return nil, err
	}
	if options.Sampled, err = j.countEarlierSample(ctx, j.Opener.Stores, w.Program); err != nil {
		return nil, err
	}
	open, err := j.findOpenSettings(ctx, j.Opener.Stores, spec)
	if err != nil {
		return nil, err
	}
	options.OffersOptimizer = open.Optimizer
	if err := j.planFirstEpoch(ctx, &options); err != nil {
		return nil, err
	}
	origin, step, err := j.openOrigin(ctx, w)
	if err != nil {
		return nil, fmt.Errorf("--resume %s: %w", j.Resumed, err)
	}
	if options.Origin = origin; origin != nil {
		defer origin.Store.Close()
	}
	if elsewhere {
		j.Lender = nil
	}
	options.KeepsCopy = j.keepsCopy
	var unshown []string
	options.Warn = func(warning project.Warning) {
		switch {
		case warning.Kind != project.OfOutputs: // the workers repeat it, and all notes
		case j.Opener.Stores.Warn == nil:
			unshown = append(unshown, warning.Text)
		default:
			j.Opener.Stores.printNote(warning.Text) // at once, since the job may be refused
		}
	}
	p, release, err := j.Lender.Open(ctx, options)
	if err != nil && j.Copy != nil {
		err = adviseOnMove(err)
	}
	if err != nil {
		return nil, exitcode.With(exitcode.Input, err)
	}
	defer release()
	p.AddWarnings(unshown...)
	if err := j.settleProgram(spec, p, open); err != nil {
		return nil, exitcode.With(exitcode.Input, err)
	}
	if err := p.CheckSchedule(w, step); err != nil && j.Forks {
		return nil, exitcode.With(exitcode.Input, err)
	}
	if spec.How.Evaluate.Every > 0 && !p.Evaluates && (data == nil || !p.Embeds) {
		return nil, exitcode.With(exitcode.Input, fmt.Errorf("how.evaluate.every %d: %s has no function evaluate; want 0", spec.How.Evaluate.Every, w.Program.File))
	}
	if w.Validates() && !p.Evaluates {
		return nil, exitcode.With(exitcode.Input, fmt.Errorf("what.validate: %s has no function evaluate; want one", w.Program.File))
	}
	if w.Program.Shuffle == "" && p.Statistics && !w.Program.Stream {
		w.Program.Shuffle = job.ShuffleAll // neighbouring examples often have the same class
	}
	if w.Program.Files == "" {
		w.Program.Files = project.ListHashes(p.Modules, ".")
	}
	if !elsewhere && w.Program.Environment == "" { // all workers build the same environment
		w.Program.Files = project.WithImports(w.Program.Files, p.Imports)
	}
	w.Program.Packages, w.Program.Joint, w.Program.UsesEpochs = p.Packages(), p.Joint, p.UsesEpochs
	w.Program.FirstEpoch = p.FirstEpoch
	if !elsewhere {
		w.DataDigest, w.Program.Examples, w.Program.Numerics = p.Fingerprint, p.Examples, p.Numerics()
		w.Program.DataSample = p.DataSample
		w.Program.Host = options.What.Program.Host
		w.Program.Corrections = p.Corrections()
	}
	if options.ListsUsage {
		p.CaptureFiles(selected, began)
	}
	return programModel{p.ModelTensors(), p.Description}, nil
}

// ForeseeScript lets a lender import a script's libraries while its driver derives the job. It
// assumes what most scripts choose: the GPU if there is one, and one process unless outline has
// more.
func (o Opener) ForeseeScript(lender *program.Lender, outline job.Spec) {
	outline.What.Program.Processes = max(1, outline.What.Program.Processes)
	if o.CountGPUs() > 0 {
		o.ProgramDevice = "cuda"
	}
	lender.Foresee(o.programOptions(outline, nil))
}

// openProgramData opens the data set of Ringleader on which a program trains. The data set is nil
// if the program has one of its own.
func (o Opener) openProgramData(ctx context.Context, dataURL string) (*dataset.Dataset, func() error, error) {
	if dataURL == "" {
		return nil, func() error { return nil }, nil
	}
	return o.OpenData(ctx, dataURL)
}

// OpenProgram opens the program of a checkpoint, which has its job. The program reads a data set of
// Ringleader unless data is nil.
func (o Opener) OpenProgram(ctx context.Context, c *Checkpoint, data *dataset.Dataset) (*program.Program, error) {
	options, err := o.trainedOptions(ctx, c, data)
	if err != nil {
		return nil, err
	}
	options.What.Program.DataSample = "" // only workers compare it
	p, err := program.Open(ctx, options)
	if err != nil {
		return nil, exitcode.With(exitcode.Input, fmt.Errorf("open the program of %s: %w", c.URL, err))
	}
	return p, nil
}

// trainedOptions is programOptions for the program of a checkpoint, which loads from its stored
// files.
func (o Opener) trainedOptions(ctx context.Context, c *Checkpoint, data *dataset.Dataset) (program.Options, error) {
	files, warnings, err := o.Stores.ReadCopy(ctx, c)
	if err != nil {
		return program.Options{}, err
	}
	for _, warning := range warnings {
		o.Stores.printNote(warning)
	}
	options := o.programOptions(c.Job, data)
	options.Copy = files
	options.OnlyStoredFiles = true
	options.Warn = func(warning project.Warning) { o.Stores.printNote(warning.Text) }
	return options, nil
}

func (o Opener) programOptions(spec job.Spec, data *dataset.Dataset) program.Options {
	options := program.OptionsOf(spec)
	options.Evaluate = 0 // the deadline protects a gang, and a command has none
	// A trained model may need fewer secrets than its job.
	options.Secrets, _ = job.ReadSecrets(spec.How.Secrets, o.Environment)
	options.Data, options.Log, options.OpenStore = data, o.Log, o.Stores.OpenStore
	options.User, options.Sandbox, options.Device = o.ProgramUser, o.Sandbox, o.ProgramDevice
	options.Environment, options.Environments, options.EnvironmentsSize = o.Environment, o.Environments, o.EnvironmentsSize
	return options
}

// programModel implements training.Trainable for a program that is closed again.
type programModel struct {
	tensors     []training.Tensor
	description program.Description
}

func (m programModel) Size() int                  { return training.SizeOf(m.tensors) }
func (m programModel) Tensors() []training.Tensor { return m.tensors }
func (m programModel) Groups() []training.Group   { return training.GroupTensors(m.tensors, nil) }
func (m programModel) Spans() []training.Span     { return []training.Span{{Lo: 0, Hi: m.Size()}} }
func (m programModel) Notes() []string            { return m.description.Notes }

// Init implements training.Trainable.
func (m programModel) Init([]float32) error {
	return errors.New("initialise parameters: the program is closed")
}
