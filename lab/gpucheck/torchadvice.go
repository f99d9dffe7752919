package gpucheck

import (
	"regexp"
	"runtime"
	"strconv"
	"strings"

	"github.com/ringleader-dev/ringleader/worker/device/cuda"
)

// torchBuild is what describeTorch prints.
type torchBuild struct {
	Version, CUDA string // empty: not installed, and built without CUDA
	GPUs          int
	// Companions are the installed packages that work only with their own version of PyTorch.
	Companions []string
}

// cudaMajor returns 13 for a build for CUDA 13.2, and 0 for one without CUDA.
func (t torchBuild) cudaMajor() int {
	text, _, _ := strings.Cut(t.CUDA, ".")
	major, _ := strconv.Atoi(text) // 0 after an error
	return major
}

// platform has what decides which builds of PyTorch run on a machine. 0 means unknown.
type platform struct {
	driver     int // major version of CUDA
	capability int // of the oldest GPU, as in 75
	isARM      bool
}

func (c *checker) describePlatform() platform {
	p := platform{isARM: runtime.GOARCH == "arm64"}
	p.driver, _ = cuda.DriverVersion()
	for _, g := range c.gpus {
		capability, err := strconv.Atoi(strings.TrimPrefix(g.Arch, "sm_"))
		if err == nil && (p.capability == 0 || capability < p.capability) {
			p.capability = capability
		}
	}
	return p
}

// hasOldGPU tells whether CUDA 13 has dropped one of the GPUs.
func (p platform) hasOldGPU() bool { return p.capability > 0 && p.capability < 75 }

// adviseOnTorch says how an interpreter gets a PyTorch that computes on the GPUs. pip's default
// build is for CUDA 13 from PyTorch 2.11 on. Before that, it has no CUDA on arm64, and from 2.8 on
// it lacks the oldest GPUs.
func (p platform) adviseOnTorch(python string, installed torchBuild) string {
	install := quoteForShell(python) + " -m pip install "
	if installed.Version != "" {
		install += "--force-reinstall "
	}
	// With the companions in one command, pip chooses their versions to fit.
	replace := func(torch string) string {
		return install + strings.Join(append([]string{torch}, installed.Companions...), " ")
	}
	built := installed.cudaMajor()
	switch {
	case p.hasOldGPU():
		return replace("'torch<2.8'")
	case built > 0 && (built <= p.driver || p.driver == 0 && built < 13):
		return "check nvidia-smi and CUDA_VISIBLE_DEVICES; torch.cuda.init() raises PyTorch's reason"
	case p.driver >= 13:
		return replace("torch")
	case p.isARM || p.driver > 0 && p.driver < 12:
		return installDriver + ", and run " + replace("torch")
	}
	return replace("'torch<2.11'") + "  # for CUDA 12; or " + installDriver + " and the newest PyTorch"
}

var plainWord = regexp.MustCompile(`^[\w./+-]+$`)

func quoteForShell(word string) string {
	if plainWord.MatchString(word) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}
