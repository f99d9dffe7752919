package program

import (
	"archive/zip"
	"bytes"
	"cmp"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/ringleader-dev/ringleader/internal/daemonlog"
	"github.com/ringleader-dev/ringleader/internal/sandbox"
)

//go:embed python/*.py python/ringleader_lane/*.py python/ringleader_lane/*/*.py python/ringleader_lane/step/words*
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
func startPython(o *Options) (*process, error) {
	archive, err := pythonArchive()
	if err != nil {
		return nil, err
	}
	script, err := memoryFile("ringleader.zip")
	if err != nil {
		return nil, err
	}
	defer script.Close()
	if _, err := script.Write(archive); err != nil {
		return nil, err
	}
	p, there, err := newProcess(o)
	if err != nil {
		return nil, err
	}
	defer there.Close()
	python := cmp.Or(o.Python, "python3")
	// The process has these files as 3, 4 and 5.
	cmd := exec.Command(python, "/proc/self/fd/3", "4", "5")
	cmd.ExtraFiles = []*os.File{script, there, p.crashes}
	cmd.Env = append(environment(o.Environment), "CUDA_VISIBLE_DEVICES="+visibleGPU(o))
	cmd.Dir = o.What.Program.Project
	log := daemonlog.NewWriter(os.Stderr) // a blocked stderr must not stop the program
	printed := &output{to: log, log: o.Log, now: time.Now, redactor: o.redactor}
	cmd.Stdout, cmd.Stderr, p.printed = printed, printed, printed
	if d := o.Debug; d != nil {
		cmd.Stdin, cmd.Stdout, cmd.Stderr = d.Input, d.Output, d.Output
	}
	cmd.WaitDelay = time.Second // a process that the program has started may keep the pipe open
	box := cmp.Or(o.Sandbox, sandbox.Unconfined(o.User))
	access := o.access
	access.Variables = append(o.What.Program.Env.Entries(), o.Secrets.Entries()...)
	if o.Job != "" {
		access.Variables = append(access.Variables, "RINGLEADER_JOB_ID="+o.Job)
	}
	p.tree, err = box.Start(cmd, access)
	if err != nil {
		log.Close(time.Second)
		p.close()
		if !errors.As(err, new(*exec.Error)) && !isErrorOf(cmd.Path, err) {
			return nil, err
		}
		advice := "install Python there, or name the interpreter of a virtual environment"
		if box.User() != "" && errors.Is(err, os.ErrPermission) {
			advice = "programs run as " + box.User() + ": want a Python that this user can run, or another --program-user of the worker"
		}
		if errors.Is(err, os.ErrPermission) && box.Hides(cmd.Path) {
			advice = "the worker hides this path from programs: want a Python elsewhere, or --sandbox-allow of the worker"
		}
		return nil, fmt.Errorf("how.python: %w; %s", err, advice)
	}
	p.pid, p.wait = p.tree.First, func() string {
		_ = cmd.Wait() // the state says more
		p.tree.Release()
		printed.flush()
		log.Close(time.Second)
		if findCrash(p.crashes, p.program).place != "" && cmd.ProcessState.ExitCode() >= 0 {
			return cmd.ProcessState.String() + "; the program must not end its process"
		}
		return cmd.ProcessState.String()
	}
	return p, nil
}

// isErrorOf tells whether an error concerns the file at path.
func isErrorOf(path string, err error) bool {
	failed, ok := errors.AsType[*fs.PathError](err)
	return ok && failed.Path == path
}

// environment returns the variables for a program: those of this process without secrets, and
// settings that make libraries compute the same bits each time.
func environment(all []string) []string {
	return append(slices.DeleteFunc(slices.Clone(all), sandbox.IsSecret),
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
