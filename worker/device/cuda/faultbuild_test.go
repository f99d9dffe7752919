//go:build cuda

package cuda

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// nvcc compiles all faults into one copy of the kernels. Each fault is guarded by a number that the
// compiler cannot see, and which a process fills in when it loads the PTX.
const (
	imagesVariable = "RINGLEADER_FAULT_IMAGES" // the folder of that PTX
	faultVariable  = "RINGLEADER_KERNEL_FAULT" // an index into faults, or -1 for none

	faultPlaceholder = "0x0FA17FA1" // nvcc insists on valid PTX
	faultSelector    = `
__device__ __forceinline__ int chosen_fault() {
  int index;
  asm("mov.s32 %0, ` + faultPlaceholder + `;" : "=r"(index));
  return index;
}
`
)

// useChosenFault replaces the kernels in a child process of TestPlantedFaults.
func useChosenFault() {
	if dir := os.Getenv(imagesVariable); dir != "" {
		readImage = func(file string) ([]byte, error) {
			image, err := os.ReadFile(filepath.Join(dir, file))
			return bytes.ReplaceAll(image, []byte(faultPlaceholder), []byte(os.Getenv(faultVariable))), err
		}
	}
}

// plantFaults returns the text of a kernel source file with all of its faults.
func plantFaults(t *testing.T, source string) string {
	name, text := filepath.Base(source), readFile(t, source)
	for i, f := range faults {
		if f.file == name {
			at := f.locate(t, text)
			text = fmt.Sprintf("%s(chosen_fault() == %d ? (%s) : (%s))%s", text[:at.lo], i, f.wrong, text[at.lo:at.hi], text[at.hi:])
		}
	}
	if name == "common.cuh" {
		text += faultSelector
	}
	return text
}

// buildFaults returns a folder below cache with the PTX of the faulty kernels. It compiles them
// only if the sources or the compiler have changed.
func buildFaults(t *testing.T, cache string) string {
	t.Helper()
	toolkit, err := exec.CommandContext(t.Context(), "../../../scripts/cuda-toolkit.sh").Output()
	if err != nil {
		t.Fatalf("find the CUDA toolkit: %v", err)
	}
	nvcc := exec.CommandContext(t.Context(), strings.TrimSpace(string(toolkit))+"/bin/nvcc", "-ptx", "-std=c++17", "-O3", "-fmad=false", "-arch=compute_90",
		"-U_GNU_SOURCE", "-D_DEFAULT_SOURCE", "-allow-unsupported-compiler") // see nvcc-ptx.sh
	if nvcc.Dir, err = os.MkdirTemp(cache, "compiling-"); err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(nvcc.Dir)
	inputs := sha256.New()
	sources, _ := filepath.Glob("kernels/*.cu*") // the pattern is valid
	for _, source := range sources {
		name, text := filepath.Base(source), plantFaults(t, source)
		if err := os.WriteFile(filepath.Join(nvcc.Dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		fmt.Fprintln(inputs, name, text)
		if filepath.Ext(name) == ".cu" {
			nvcc.Args = append(nvcc.Args, name)
		}
	}
	fmt.Fprintln(inputs, nvcc.Args)
	dir := filepath.Join(cache, fmt.Sprintf("faults-%x", inputs.Sum(nil)[:8]))
	if _, err := os.Stat(dir); err == nil {
		return dir
	}
	if out, err := nvcc.CombinedOutput(); err != nil {
		t.Fatalf("compile the faults: %v\n%s", err, out)
	}
	// Another run may have been faster.
	if err := os.Rename(nvcc.Dir, dir); err != nil && !os.IsExist(err) {
		t.Fatal(err)
	}
	return dir
}
