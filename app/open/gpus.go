package open

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/worker/device/cuda"
)

// gpuName matches an entry of CUDA_VISIBLE_DEVICES: a number, or the UUID of a GPU or an instance.
var gpuName = regexp.MustCompile(`^ *(\d+|GPU-.+|MIG-.+) *$`)

// CountGPUs returns the number of NVIDIA GPUs that programs can use on this machine.
func (o Opener) CountGPUs() int {
	for _, entry := range slices.Backward(o.Environment) {
		if visible, isSet := strings.CutPrefix(entry, "CUDA_VISIBLE_DEVICES="); isSet {
			names := strings.Split(visible, ",")
			// CUDA ignores an invalid name, such as -1, and all after it.
			if i := slices.IndexFunc(names, func(name string) bool { return !gpuName.MatchString(name) }); i >= 0 {
				return i
			}
			return len(names)
		}
	}
	if n, err := cuda.Count(); err == nil { // WSL has no file for each GPU
		return n
	}
	// This build cannot ask the driver, or a program may accept a driver that our kernels do not.
	found, _ := filepath.Glob("/dev/nvidia[0-9]*") // the pattern is valid
	return len(found)
}
