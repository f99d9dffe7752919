package program

import (
	"archive/zip"
	"bytes"
	"cmp"
	"embed"
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/internal/sandbox"
	"github.com/ringleader-dev/ringleader/program/internal/pyproc"
)

//go:embed python/*.py python/ringleader_lane/*.py python/ringleader_lane/step/words*
//go:embed python/ringleader_lane/*/*.py python/ringleader_lane/*/*/*.py
//go:embed python/ringleader_lane/torch/fused.ptx
var pythonFiles embed.FS

// pythonArchive returns the folder python as a zip file, which interpreters run.
var pythonArchive = sync.OnceValues(func() ([]byte, error) {
	folder, err := fs.Sub(pythonFiles, "python")
	if err != nil {
		return nil, err
	}
	var text bytes.Buffer
	archive := zip.NewWriter(&text)
	if err := archive.AddFS(folder); err != nil {
		return nil, err
	}
	err = archive.Close()
	return text.Bytes(), err
})

// startPython starts an interpreter that waits for requests.
func startPython(o *Options) (*pyproc.Process, error) {
	archive, err := pythonArchive()
	if err != nil {
		return nil, err
	}
	in := pyproc.Interpreter{
		Python: cmp.Or(o.Python, "python3"), Archive: archive, Dir: o.What.Program.WorkingDirectory(), Log: o.Log,
		Env:     append(o.arithmetic.applyTo(environment(o.Environment)), "CUDA_VISIBLE_DEVICES="+visibleGPU(o)),
		Sandbox: cmp.Or(o.Sandbox, sandbox.Unconfined(o.User)), Access: o.access,
	}
	in.Access.Variables = append(o.What.Program.Env.Entries(), o.Secrets.Entries()...)
	if o.Job != "" {
		in.Access.Variables = append(in.Access.Variables, "RINGLEADER_JOB_ID="+o.Job)
	}
	// The other variables of Ringleader are withheld, because they may be secrets.
	for _, entry := range o.Environment {
		if strings.HasPrefix(entry, "RINGLEADER_FUSED_KERNELS=") {
			in.Access.Variables = append(in.Access.Variables, entry)
		}
	}
	if o.describesProcessor { // NumPy would report a disabled feature as missing
		in.Env = dropVariables(in.Env, numPyVariables)
		in.Access.Variables = dropVariables(in.Access.Variables, numPyVariables)
	}
	if d := o.Debug; d != nil {
		in.Access.Variables = append(in.Access.Variables, o.replay.variables...)
		in.Terminal = &pyproc.Terminal{Input: d.Input, Output: d.Output}
	}
	process, err := pyproc.Start(o.processConfig(), in)
	if err != nil && in.Dir != "" && in.Dir == o.What.Program.Directory {
		err = blameDirectory(err, in)
	}
	return process, err
}

// blameDirectory explains a failed start if the interpreter starts in another folder. The system
// gives the same error for both, and the program's user may have fewer rights than this process.
func blameDirectory(err error, in pyproc.Interpreter) error {
	folder := in.Dir
	in.Dir = "/"
	process, elsewhere := pyproc.Start(pyproc.Config{}, in)
	if elsewhere != nil {
		return err
	}
	process.End()
	return &Error{Local: true, Text: fmt.Sprintf("what.program.directory %s: the folder is missing on this machine, or the program's user may not enter it; "+
		"want a folder on a disk that all workers share", printable.Escape(folder))}
}

// forkPython makes a copy of an interpreter. Only the copies use the GPU.
func forkPython(opener *pyproc.Process, o *Options, timeout pyproc.Timeout) (*pyproc.Process, error) {
	cfg := o.processConfig()
	cfg.UsesGPU = o.torchDevice() == "cuda"
	fork, err := opener.Fork(cfg, timeout)
	return fork, convertFailure(err)
}

func (o *Options) processConfig() pyproc.Config {
	return pyproc.Config{Program: o.What.Program.File, Redactor: o.redactor, Heartbeat: o.Heartbeat, Hang: o.Hang, Note: o.Note, Warn: o.warn, Record: o.recordWritten}
}

// ofLauncher matches the variables by which srun, mpiexec, torchrun and accelerate place a process
// in their group. Libraries would form a group of their own.
var ofLauncher = regexp.MustCompile(`^((PMIX?|OMPI|MV2_COMM|TORCHELASTIC|ACCELERATE_USE)_\w+|MPI_LOCAL\w+|` +
	`(LOCAL_|NODE_|GROUP_)?RANK|(LOCAL_)?WORLD_SIZE)=`)

func withoutLauncher(all []string) []string {
	return slices.DeleteFunc(slices.Clone(all), ofLauncher.MatchString)
}

// environment returns the variables for a program: those of this process without secrets, and
// settings that make libraries compute the same bits each time.
func environment(all []string) []string {
	return append(slices.DeleteFunc(withoutLauncher(all), sandbox.IsSecret),
		"OMP_NUM_THREADS=1", "MKL_NUM_THREADS=1", "OPENBLAS_NUM_THREADS=1", // a lane is one thread
		// XLA reads no flag after a word without a dash.
		"XLA_FLAGS=--xla_gpu_deterministic_ops=true --xla_cpu_multi_thread_eigen=false intra_op_parallelism_threads=1",
		"TORCHINDUCTOR_DETERMINISTIC=1",       // the compiler does not choose kernels by their time
		"XLA_PYTHON_CLIENT_PREALLOCATE=false", // several lanes share a GPU
		"PYTORCH_NVML_BASED_CUDA_CHECK=1",     // torch.cuda.is_available works before a fork
		"PYTHONHASHSEED=0",                    // the order of sets
		"PYTHONUNBUFFERED=1",                  // what the program prints is not lost if it crashes
		"TOKENIZERS_PARALLELISM=false", "CUBLAS_WORKSPACE_CONFIG=:4096:8")
}

// visibleGPU returns the name of the GPU on which the program computes, for CUDA_VISIBLE_DEVICES.
// The program sees this GPU as its only one. A program on a CPU sees none.
func visibleGPU(o *Options) string {
	kind, ordinal, _ := strings.Cut(o.Device, ":")
	if kind != "cuda" {
		return ""
	}
	i, _ := strconv.Atoi(cmp.Or(ordinal, "0"))
	for _, entry := range o.Environment {
		// The worker counts those GPUs that it sees itself.
		if visible, found := strings.CutPrefix(entry, "CUDA_VISIBLE_DEVICES="); found {
			if names := strings.Split(visible, ","); i < len(names) {
				return names[i]
			}
			return ""
		}
	}
	return strconv.Itoa(i)
}

// isOnHost tells whether the program computes in the host's memory. Tests let "cpu:0" stand for a
// GPU.
func (o *Options) isOnHost() bool { return o.torchDevice() == "cpu" }

// torchDevice returns the device as PyTorch names it. A GPU is the only one that it sees.
func (o *Options) torchDevice() string {
	if strings.HasPrefix(o.Device, "cuda") {
		return "cuda"
	}
	return cmp.Or(o.Device, "cpu")
}
