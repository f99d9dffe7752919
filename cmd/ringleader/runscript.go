package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/program"
)

// otherFormats are the extensions of files that people may take for a script.
var otherFormats = []string{".yaml", ".yml", ".json", ".ipynb", ".sh"}

// outlineScript sets the fields of the job that the command line decides.
func (r *runFlags) outlineScript(ctx context.Context, script string, args []string) (job.Spec, error) {
	if python, err := exec.LookPath("python3"); err == nil { // job submit may have another PATH
		r.python = python
	}
	here, err := os.Getwd()
	if err != nil {
		return job.Spec{}, err
	}
	r.program = derivedProgram{Script: true, Directory: here, Config: map[string][]string{"args": append([]string{}, args...)}}
	if r.isModule {
		err = r.chooseModule(ctx, script)
	} else {
		err = r.chooseFile(script)
	}
	if err != nil {
		return job.Spec{}, err
	}
	return r.outline()
}

// chooseFile follows "python SCRIPT", which also takes a folder with a __main__.py.
func (r *runFlags) chooseFile(script string) error {
	if slices.Contains(otherFormats, filepath.Ext(script)) {
		return exitcode.With(exitcode.Usage, fmt.Errorf("SCRIPT %q: expected a Python file, as in train.py", script))
	}
	file, err := filepath.Abs(script)
	if err != nil {
		return err
	}
	r.name = strings.TrimSuffix(filepath.Base(file), ".py")
	if info, err := os.Stat(file); err == nil && info.IsDir() {
		file = filepath.Join(file, "__main__.py")
	}
	r.program.File = file
	return nil
}

// chooseModule follows "python -m NAME".
func (r *runFlags) chooseModule(ctx context.Context, name string) error {
	r.name = name[strings.LastIndexByte(name, '.')+1:]
	r.program.File = "unknown.py" // until the interpreter, which --set may name, has found it
	early, err := r.parseCommandLine()
	if err != nil {
		return err
	}
	environment := slices.Concat(opener.Environment, early.What.Program.Env.Entries())
	found, err := program.FindModule(ctx, early.How.Python, environment, name)
	if err != nil {
		return exitcode.With(exitcode.Input, err)
	}
	r.program.File = found.File
	r.program.Module = found.Name
	return nil
}
