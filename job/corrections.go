package job

import (
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/job/internal/check"
)

// Corrections names changes to the way in which a program is loaded, with spaces between them. They
// change the results of some programs, so a run keeps the corrections with which it began.
type Corrections string

// The values of what.program.corrections.
const (
	// EvaluatedAnnotations gives the annotations of the main file their meaning under python3.
	// Without it, they are strings.
	EvaluatedAnnotations Corrections = "annotations"
	// SetupSeed applies the seed of Lightning again before the hook setup, as its DDP does.
	SetupSeed Corrections = "setup_seed"
	// WorldSize gives a trainer's code what.program.nproc for the variable WORLD_SIZE and for the
	// other ways to ask that would say 1.
	WorldSize Corrections = "world_size"
	// Namesakes calls a callback of the user's whose class is named like one of its library's that
	// the job leaves out.
	Namesakes Corrections = "namesakes"
	// ValidationSteps lets a job validate at the steps at which its trainer does, if those have no
	// period. Without it, the job validates at the ends of epochs.
	ValidationSteps Corrections = "validation_steps"
	// ScoredWeights adds the weights that a validation has scored to the state of a script's step,
	// if a hook changes them before the step ends.
	ScoredWeights Corrections = "scored_weights"
	// OwnGenerators seeds the generators of random numbers that a data set holds for each shard.
	OwnGenerators Corrections = "own_generators"
	// RealProcesses answers each question for the number of a trainer's processes with
	// what.program.nproc, and objects to a gather or a sum among them outside of a training step.
	RealProcesses Corrections = "real_processes"
	// GPUDefault makes the GPU PyTorch's default in loss through its default tensor type, and not
	// through a mode that sees every operator. A few functions, such as torch.normal, follow only
	// the former.
	GPUDefault Corrections = "gpu_default"
	// CPUTensors says that loss uses tensors of the CPU on a GPU. Its shards then begin with the
	// mode that moves them. Without it, they get that mode only after they have failed.
	CPUTensors Corrections = "cpu_tensors"

	// GPUCorrections are those that only an opening on a GPU finds relevant.
	GPUCorrections = GPUDefault + " " + CPUTensors

	// AllCorrections are those that this release knows.
	AllCorrections = EvaluatedAnnotations + " " + SetupSeed + " " + WorldSize + " " + Namesakes + " " +
		ValidationSteps + " " + ScoredWeights + " " + OwnGenerators + " " + RealProcesses + " " + GPUCorrections
)

// Has reports whether c includes one correction.
func (c Corrections) Has(one Corrections) bool {
	return slices.Contains(strings.Fields(string(c)), string(one))
}

// Without returns the corrections of c that others lacks.
func (c Corrections) Without(others Corrections) Corrections {
	isOther := func(name string) bool { return others.Has(Corrections(name)) }
	names := slices.DeleteFunc(strings.Fields(string(c)), isOther)
	return Corrections(strings.Join(names, " "))
}

func (c *checker) checkCorrections(given Corrections) {
	if given.Without(AllCorrections) != "" || len(given) > len(AllCorrections) {
		c.AddError("what.program.corrections", "is %q; expected no value: submitting the job fills it in with some of %q",
			check.ClipText(string(given)), AllCorrections)
	}
}
