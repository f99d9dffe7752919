// Package binarytest provides the binary for tests that run it as users do.
package binarytest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// Build returns the binary that RINGLEADER_BINARY names. Without that variable, it compiles one
// into a new folder, which the caller removes, also after an error.
func Build() (binary, folder string, err error) {
	if binary = os.Getenv("RINGLEADER_BINARY"); binary != "" {
		return binary, "", nil
	}
	if folder, err = os.MkdirTemp("", "ringleader-binary-"); err != nil {
		return "", "", err
	}
	// Tables for debuggers would double the time of the linker.
	build := exec.Command("go", "build", "-ldflags=-w", "-o", folder, "github.com/ringleader-dev/ringleader/cmd/ringleader")
	if out, err := build.CombinedOutput(); err != nil {
		return "", folder, fmt.Errorf("build ringleader: %w\n%s", err, out)
	}
	return filepath.Join(folder, "ringleader"), folder, nil
}
