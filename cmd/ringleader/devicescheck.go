package main

import (
	"cmp"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/app/cli"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/progress"
	"github.com/ringleader-dev/ringleader/lab/gpucheck"
)

// deviceCheck has the flags of devices --check.
type deviceCheck struct {
	gpucheck.Options
	isWanted bool
	task     string // of a child process of the check
}

func (d *deviceCheck) registerFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.BoolVar(&d.isWanted, "check", false, "test whether the GPUs compute correct and repeatable results")
	f.StringVar(&d.Python, "python", "python3", "PATH: with --check: interpreter that has PyTorch")
	f.BoolVar(&d.Small, "small", false, "with --check: use tiny models, as an emulated GPU needs")
	f.BoolVar(&d.Strict, "strict", false, "with --check: also fail if something will not work or will be slow on this machine")
	f.StringSliceVar(&d.Only, "only", nil, "PARTS: with --check: run only some of "+strings.Join(gpucheck.Parts(), ", "))
	f.StringVar(&d.task, gpucheck.ChildFlag, "", "")
	f.Lookup(gpucheck.ChildFlag).Hidden = true
}

// hasFlags tells whether the command line asks for the check, or has one of its options.
func (d *deviceCheck) hasFlags(cmd *cobra.Command) bool {
	return d.isWanted || d.task != "" || d.Small || d.Strict || len(d.Only) > 0 || cmd.Flags().Changed("python")
}

func (d *deviceCheck) checkGPUs(cmd *cobra.Command, asJSON bool) error {
	if d.task != "" {
		return gpucheck.RunChild(cmd.Context(), opener, d.task, cmd.OutOrStdout())
	}
	if !d.isWanted {
		return exitcode.With(exitcode.Usage, errors.New("--python, --small, --strict and --only: expected --check too"))
	}
	d.Version = version
	d.Log = cmd.ErrOrStderr()
	d.Display = func() *progress.Display { return cli.NewDisplay(d.Log) }
	report, err := gpucheck.Run(cmd.Context(), opener, d.Options)
	if report == nil {
		return err
	}
	if err != nil {
		report.Error = err.Error()
	}
	return cmp.Or(err, cli.PrintValue(cmd.OutOrStdout(), asJSON, report, "\n%s", report.Markdown()))
}
