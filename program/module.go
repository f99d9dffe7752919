package program

import (
	"bytes"
	"cmp"
	"context"
	_ "embed" // for findModule
	"encoding/json"
	"fmt"
	"os/exec"
	"strings"
)

//go:embed findmodule.py
var findModule string

// Module is what "python -m" runs for a name.
type Module struct {
	Name string // for a package, that of its module __main__
	File string
}

// FindModule searches as "python -m" does in the working directory, but runs none of the user's
// packages. python may be empty.
func FindModule(ctx context.Context, python string, environment []string, name string) (m Module, _ error) {
	ctx, cancel := context.WithTimeout(ctx, openLimit)
	defer cancel()
	var complaint bytes.Buffer
	cmd := exec.CommandContext(ctx, cmp.Or(python, "python3"), "-c", findModule, name)
	cmd.Env = environment
	cmd.Stderr = &complaint
	output, err := cmd.Output()
	if err != nil {
		return m, fmt.Errorf("find the module %q: %s", name, cmp.Or(strings.TrimSpace(complaint.String()), err.Error()))
	}
	// A sitecustomize may have printed before.
	answer := output[bytes.LastIndexByte(bytes.TrimSpace(output), '\n')+1:]
	if err := json.Unmarshal(answer, &m); err != nil {
		return m, fmt.Errorf("find the module %q: %w", name, err)
	}
	return m, nil
}
