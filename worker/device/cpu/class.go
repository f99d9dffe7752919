package cpu

// #include "kernels.h"
import "C"

import (
	"crypto/sha256"
	"embed"
	"fmt"
	"io/fs"
	"runtime"
	"slices"
	"strings"
)

// The numerics class contains a hash of the C source, because any change of a kernel may change
// bits.
//
//go:embed *.c *.h
var source embed.FS

func numericsClass() string {
	return fmt.Sprintf("cpu/%s/%s/%s-%s", runtime.GOARCH, productClass(), C.GoString(C.cpu_compiler()), hashSource(source))
}

func hashSource(files fs.FS) string {
	h := sha256.New()
	entries, err := fs.ReadDir(files, ".") // sorted by name
	for _, e := range entries {
		var text []byte
		if text, err = fs.ReadFile(files, e.Name()); err != nil {
			break
		}
		fmt.Fprintf(h, "%s %d\n%s", e.Name(), len(text), text)
	}
	if err != nil {
		return "unknown" // embedded files can always be read
	}
	return fmt.Sprintf("%x", h.Sum(nil)[:4])
}

// isaNames lists the instruction sets that Options.ISA accepts, weakest first.
var isaNames = []string{"sse41", "avx", "avx2", "avx2_vnni", "avx512", "avx512_vnni", "avx512_bf16", "amx"}

// limitISA limits the instruction set of oneDNN and returns the instruction set for this package's
// kernels.
func limitISA(name string) (kernels int, err error) {
	best := int(C.cpu_best_isa())
	if name == "" {
		return best, nil
	}
	i := slices.Index(isaNames, name)
	if i < 0 {
		return 0, fmt.Errorf("isa is %q: want empty or one of %s", name, strings.Join(isaNames, ", "))
	}
	if runtime.GOARCH != "amd64" {
		return 0, fmt.Errorf("isa is %q: want empty on %s, since only amd64 has a choice of instruction sets", name, runtime.GOARCH)
	}
	return min(best, kernelISA(name)), capProducts(i)
}

func kernelISA(name string) int {
	switch {
	case strings.HasPrefix(name, "avx512") || name == "amx":
		return C.CPU_AVX512
	case strings.HasPrefix(name, "avx2"):
		return C.CPU_AVX2
	default:
		return C.CPU_PLAIN
	}
}
