// Package pythontest finds the Python interpreters that some tests need.
package pythontest

import (
	"os"
	"os/exec"
	"syscall"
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

// NumPyFor returns a Python with NumPy that a user can run. That of [NumPy] may lie in root's home.
func NumPyFor(t *testing.T, uid int) string {
	t.Helper()
	for _, find := range []func(*testing.T) string{NumPy, Torch} {
		cmd := exec.Command(find(t), "-c", "import numpy")
		if uid != os.Getuid() {
			cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uint32(uid), Gid: uint32(uid)}}
		}
		if cmd.Run() == nil {
			return cmd.Path
		}
	}
	t.Skipf("user %d can run no Python of the tests", uid)
	return ""
}

func findPython(t *testing.T, variable, modules, script string) string {
	t.Helper()
	python := os.Getenv(variable)
	if python == "" {
		t.Skipf("%s does not name a Python with %s; scripts/%s makes one", variable, modules, script)
	}
	return python
}
