package open

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/ringleader-dev/ringleader/checkpoints"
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
func (o Opener) pinProgram(ctx context.Context, spec *job.Spec) (_ training.Trainable, err error) {
	w := &spec.What
	if w.Program.Source == "" {
		source, err := os.ReadFile(w.Program.File)
		if err != nil {
			return nil, exitcode.With(exitcode.Input, fmt.Errorf("what.program.file: %w", err))
		}
		w.Program.Source = string(source)
	}
	began := time.Now()
	selected, err := o.pinProject(ctx, spec)
	if err != nil {
		return nil, exitcode.With(exitcode.Input, err)
	}
	if err := spec.Validate(); err != nil { // the file may be too long
		return nil, exitcode.With(exitcode.Input, err)
	}
	if _, err := job.ReadSecrets(spec.How.Secrets, o.Environment); err != nil {
		return nil, exitcode.With(exitcode.Input, &program.Error{Text: err.Error(), Local: true})
	}
	data, closeData, err := o.openProgramData(ctx, w.Data)
	if err != nil {
		return nil, fmt.Errorf("what.data: %w", err)
	}
	defer func() { err = errors.Join(err, closeData()) }()
	elsewhere := o.ProgramDevice == "" && spec.How.Device == "cuda"
	if elsewhere && o.CountGPUs() > 0 {
		o.ProgramDevice, elsewhere = "cuda", false
	}
	options := o.programOptions(*spec, data)
	options.Advise, options.What.Program.DataSample = true, ""
	options.ListsUsage = o.StoresFiles && w.Program.Archive == ""
	options.What.Program.Host = w.ProgramHost()
	if options.What.Program.Corrections, err = o.ChooseCorrections(ctx, w.Program, o.Resumed); err != nil {
		return nil, err
	}
	origin, step, err := o.openOrigin(ctx, w)
	if err != nil {
		return nil, fmt.Errorf("--resume %s: %w", o.Resumed, err)
	}
	if options.Origin = origin; origin != nil {
		defer origin.Store.Close()
	}
	if elsewhere {
		o.Lender = nil
	}
	options.KeepsCopy = o.keepsCopy
	var unshown []string
	options.Note = func(text string) { // the workers repeat all other notes
		switch {
		case !project.IsWarningOfOutputs(text):
		case o.Warn == nil:
			unshown = append(unshown, text)
		default:
			o.printNote(text) // at once, since the job may be refused
		}
	}
	p, release, err := o.Lender.Open(ctx, options)
	if err != nil && o.Copy != nil {
		err = adviseOnMove(err)
	}
	if err != nil {
		return nil, exitcode.With(exitcode.Input, err)
	}
	defer release()
	p.Notes = append(p.Notes, unshown...)
	if err := p.CheckSchedule(w, step); err != nil && o.Forks {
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
	w.Program.GradientVersion = job.GradientVersion
	if !elsewhere {
		w.DataDigest, w.Program.Examples, w.Program.Numerics = p.Fingerprint, p.Examples, p.Numerics()
		w.Program.DataSample, w.Program.StreamVersion = p.DataSample, p.StreamVersion()
		w.Program.Host = options.What.Program.Host
		w.Program.Corrections = p.Corrections()
	}
	if options.ListsUsage {
		p.CaptureFiles(selected, began)
	}
	p.RecordFolders()
	return programModel{p.ModelTensors(), p.Description}, nil
}

// ForeseeScript lets o.Lender import a script's libraries while its driver derives the job. It
// assumes what most scripts choose: the GPU if there is one, and one process unless outline has
// more.
func (o Opener) ForeseeScript(outline job.Spec) {
	outline.What.Program.Processes = max(1, outline.What.Program.Processes)
	if o.CountGPUs() > 0 {
		o.ProgramDevice = "cuda"
	}
	o.Lender.Foresee(o.programOptions(outline, nil))
}

// openProgramData opens the data set of Ringleader on which a program trains. The data set is nil
// if the program has one of its own.
func (o Opener) openProgramData(ctx context.Context, dataURL string) (*dataset.Dataset, func() error, error) {
	if dataURL == "" {
		return nil, func() error { return nil }, nil
	}
	return o.OpenData(ctx, dataURL)
}

// OpenProgram opens the program of a job, on a data set of Ringleader unless data is nil.
func (o Opener) OpenProgram(ctx context.Context, spec job.Spec, data *dataset.Dataset) (*program.Program, error) {
	spec.What.Program.DataSample = "" // only workers compare it
	p, err := program.Open(ctx, o.trainedOptions(spec, data))
	if err != nil {
		return nil, exitcode.With(exitcode.Input, err)
	}
	return p, nil
}

// trainedOptions is programOptions for a program whose training is over.
func (o Opener) trainedOptions(spec job.Spec, data *dataset.Dataset) program.Options {
	options := o.programOptions(spec, data)
	options.OnlyStoredFiles = true
	options.Note = func(text string) {
		if project.IsWarning(text) || program.NamesDirectory(text) {
			o.printNote(text)
		}
	}
	return options
}

func (o Opener) programOptions(spec job.Spec, data *dataset.Dataset) program.Options {
	options := program.OptionsOf(spec)
	options.Evaluate = 0 // the deadline protects a gang, and a command has none
	// A trained model may need fewer secrets than its job.
	options.Secrets, _ = job.ReadSecrets(spec.How.Secrets, o.Environment)
	options.Data, options.Log, options.OpenStore, options.Impatient = data, o.Log, o.OpenStore, o.Impatient
	options.User, options.Sandbox, options.Device, options.Debug = o.ProgramUser, o.Sandbox, o.ProgramDevice, o.Debug
	options.Environment, options.Environments, options.EnvironmentsSize = o.Environment, o.Environments, o.EnvironmentsSize
	options.Copy, options.Files = o.Copy, o.files
	return options
}

// embedderOpener is an opened program, or the source of a job with one.
type embedderOpener interface {
	NewEmbedder(ctx context.Context, params []checkpoints.Tensor) (*program.Embedder, error)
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
