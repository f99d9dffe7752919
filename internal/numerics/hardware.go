package numerics

import (
	"cmp"
	"strings"
)

// The classes of CPUs, and of GPUs without our kernels, end with the build that computes there:
//
//	cpu/amd64/avx2/onednn-2.6.3/gcc-12.2-e057c8a0
//	cuda/programs/gcc-12.2-e057c8a0
//
// The log of the coordinators depends on OfProgram and Hardware, so another result for a class
// needs another version of the log.

const (
	amd64 = "amd64"
	arm64 = "arm64"
)

// OnHost returns the class of a GPU in a machine of the given GOARCH. The host prepares the
// batches, so it counts too. Classes on amd64 do not name it.
func OnHost(class, goarch string) string {
	if goarch == amd64 {
		return class
	}
	if build, found := strings.CutPrefix(class, OnlyPrograms); found {
		return OnlyPrograms + goarch + "/" + build
	}
	gpu := Architecture(class)
	return gpu + "-" + goarch + class[len(gpu):]
}

// Host returns the GOARCH of the machines of a class.
func Host(class string) string {
	if strings.Contains(class, arm64) {
		return arm64
	}
	return amd64
}

// IsCPU reports whether a class belongs to a CPU.
func IsCPU(class string) bool { return strings.HasPrefix(class, "cpu/") }

// olderSets has the instruction sets that only oneDNN 3 knows, each with the set that oneDNN 2
// reports on the same processor.
var olderSets = map[string]string{
	"isa-1f":   "avx2_vnni",   // AVX2_VNNI_2
	"isa-1ef":  "avx512_bf16", // AVX512_CORE_FP16
	"isa-1fef": "amx",         // AVX512_CORE_AMX_FP16
}

// Hardware returns the part of a class that all builds share on one machine, such as
// "cpu/amd64/avx2" or "cuda/sm_90". It returns an empty text if the class names no hardware.
func Hardware(class string) string {
	parts := strings.SplitN(class, "/", 4)
	if !IsCPU(class) || len(parts) < 3 {
		return Architecture(class)
	}
	return "cpu/" + parts[1] + "/" + cmp.Or(olderSets[parts[2]], parts[2])
}

// OfProgram returns the part of a class that counts for a program, which names no build: a program
// computes gradients with its own library, and IEEE 754 defines the worker's sums and updates.
//
// A GPU of sm_75 had no kernels before version 0.10. It stays in one class with the GPUs that have
// none, so that its programs continue. A program's job pins the model of its GPU in any case.
func OfProgram(class string) string {
	if strings.HasPrefix(class, OnlyPrograms) || strings.HasPrefix(class, "cuda/sm_75") {
		return OnHost(OnlyPrograms+"any", Host(class))
	}
	return cmp.Or(Hardware(class), class)
}

// AreAlike reports whether two classes count as one for a job.
func AreAlike(a, b string, isProgram bool) bool {
	return a == b || isProgram && OfProgram(a) == OfProgram(b)
}

// DifferOnlyOnCPU reports whether two classes are equal but for the CPU and the build that computes
// on it.
func DifferOnlyOnCPU(a, b string) bool {
	if IsCPU(a) && IsCPU(b) {
		return true
	}
	isProgram := strings.HasPrefix(a, OnlyPrograms) || strings.HasPrefix(b, OnlyPrograms)
	return AreAlike(a, b, isProgram)
}
