// Package numerics reads the names of numerics classes. A GPU with our kernels has the class
// cuda/ARCHITECTURE/KERNELS, and further parts with cuBLASLt. Stored jobs and checkpoints have such
// names, so the first two parts keep their meaning.
package numerics

import (
	"cmp"
	"strings"
)

// OnlyPrograms begins the class of a GPU without our kernels.
const OnlyPrograms = "cuda/programs/"

// Architecture returns the first two parts of the class of a GPU with our kernels, such as
// "cuda/sm_90". It returns an empty text for other classes.
func Architecture(class string) string {
	const prefix = "cuda/sm_"
	rest, found := strings.CutPrefix(class, prefix)
	if !found {
		return ""
	}
	number, _, _ := strings.Cut(rest, "/")
	return class[:len(prefix)+len(number)]
}

// OfJob returns the class of a job on a device of the given class. A program computes on a GPU with
// its own library, so neither our kernels nor our cuBLASLt decide its bits. Checkpoints record
// this class; OfProgram decides which workers may train a program together.
func OfJob(class string, isProgram bool) string {
	if !isProgram {
		return class
	}
	return cmp.Or(Architecture(class), class)
}
