package gpucheck

import (
	"errors"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/worker/device/cuda"
)

// Limit is something that will not work or will be slow on this machine. It fails only a strict
// check, because not everybody needs everything.
type Limit struct {
	Effect string `json:"effect"`
	Cause  string `json:"cause"`
	Remedy string `json:"remedy"`
}

const (
	noBuiltIn   = "Built-in models will not work on the GPU"
	slowBuiltIn = "Built-in models will be slow"
	noPrograms  = "PyTorch programs will not work on the GPU"

	// Version 12 runs on every supported driver, and the packages of python3 are always searched.
	installLibrary = "python3 -m pip install nvidia-cublas-cu12"
	upgradeLibrary = "python3 -m pip install --upgrade nvidia-cublas-cu12"
	installDriver  = "install an NVIDIA driver for CUDA 13 (580 or later)"
)

// addLimit leaves out repetitions, since a machine's GPUs mostly have the same limits.
func (r *Report) addLimit(l Limit) {
	if !slices.Contains(r.Limits, l) {
		r.Limits = append(r.Limits, l)
	}
}

// noteBuiltInLimits adds the limits of our own kernels. unlisted is the error of cuda.List.
func (c *checker) noteBuiltInLimits(unlisted error) {
	add := c.report.addLimit
	if errors.Is(unlisted, cuda.ErrBuild) {
		add(Limit{noBuiltIn, "this build has no kernels for GPUs", "make wheel && pip install bin/ringleader-*.whl"})
	} else if len(c.gpus) == 0 {
		add(describeRefusal(explainUnlisted(unlisted)))
	}
	for _, g := range c.gpus {
		if g.Problem != nil {
			add(describeRefusal(g.Problem))
			continue
		}
		if g.Limit != nil {
			add(Limit{"Built-in models will not work in bfloat16", explainNoBFloat16(g), "set what.precision: float32"})
		}
		if g.NoPinning != nil {
			add(Limit{"Copies from and to the GPU will be slow", g.NoPinning.Error(), "free some of the host's memory, or let the container or virtual machine lock more"})
		}
		if g.NoLibrary != nil {
			add(Limit{slowBuiltIn, "no cuBLASLt works with this GPU and driver: " + g.NoLibrary.Error(), adviseOnLibrary(g.NoLibrary)})
		}
	}
	if haveSeveralClasses(c.gpus) {
		add(Limit{"The GPUs will not train together", "they have different numerics classes", "select one model with CUDA_VISIBLE_DEVICES"})
	}
}

// adviseOnLibrary suggests an upgrade only if the package's own file has failed, because PyTorch
// pins its version.
func adviseOnLibrary(failures error) string {
	if strings.Contains(failures.Error(), "/nvidia/cublas/lib/") {
		return upgradeLibrary
	}
	return installLibrary
}

// describeRefusal takes apart an error of package cuda, whose remedy follows a semicolon.
func describeRefusal(err error) Limit {
	cause, remedy, hasRemedy := strings.Cut(err.Error(), "; ")
	if !hasRemedy {
		remedy = "check nvidia-smi"
	}
	return Limit{noBuiltIn, cause, remedy}
}

func explainNoBFloat16(g cuda.Info) string {
	if g.Arch == archWithoutBFloat16 {
		return "it needs compute capability 8.0, and the GPU has 7.5"
	}
	return "the kernels fail their self-check on " + g.Name
}

// haveSeveralClasses compares the GPUs that open.
func haveSeveralClasses(gpus []cuda.Info) bool {
	classes := map[string]bool{}
	for _, g := range gpus {
		if g.Problem == nil {
			classes[g.Class] = true
		}
	}
	return len(classes) > 1
}
