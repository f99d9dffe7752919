package pythontest

import (
	"os/exec"
	"strings"
	"testing"
)

// OtherCPU returns variables with which NumPy computes as on a CPU without AVX2, in the given
// interpreter. It skips the test on such a CPU.
func OtherCPU(t *testing.T, python string) []string {
	t.Helper()
	const script = `from numpy._core._multiarray_umath import __cpu_dispatch__ as optional, __cpu_features__ as present
print(*(name for name in optional if present[name] and present["AVX2"]))`
	out, err := exec.CommandContext(t.Context(), python, "-c", script).Output()
	if err != nil {
		t.Fatalf("list NumPy's features: %v", err)
	}
	features := strings.TrimSpace(string(out))
	if features == "" {
		t.Skip("this CPU has no AVX2")
	}
	return []string{"NPY_DISABLE_CPU_FEATURES=" + features, "OPENBLAS_CORETYPE=Nehalem"}
}

// LogarithmProgram is a NumPy program whose data depends on the CPU, and whose gradient does not.
// It takes the logarithm of all counts if its config has no key "exact".
const LogarithmProgram = `import numpy as np

def dataset(config):
    counts = np.float32(np.arange(1024).reshape(-1, 4) * 7919 % 5003 + 1)
    return counts / 512 if "exact" in config else np.log(counts)

def init(config):
    return {"center": np.zeros(4, np.float32)}

def gradient(params, batch):
    error = params["center"] - batch
    return (error * error).sum() / 2, {"center": error.sum(0)}
`
