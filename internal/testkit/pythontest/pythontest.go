// Package pythontest finds the Python interpreters that some tests need.
package pythontest

import (
	"os"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// NumPy returns a Python with NumPy, pyarrow and safetensors, and skips the test without one.
func NumPy(t *testing.T) string {
	t.Helper()
	return findPython(t, "RINGLEADER_PYTHON", "numpy, pyarrow and safetensors", "python-venv.sh")
}

// Torch returns a Python with PyTorch and JAX, and skips the test without one. The test counts as
// slow, because importing them takes seconds.
func Torch(t *testing.T) string {
	t.Helper()
	slowtest.Mark(t)
	return findPython(t, "RINGLEADER_TORCH", "torch and jax", "program-python.sh")
}

func findPython(t *testing.T, variable, modules, script string) string {
	t.Helper()
	python := os.Getenv(variable)
	if python == "" {
		t.Skipf("%s does not name a Python with %s; scripts/%s makes one", variable, modules, script)
	}
	return python
}
