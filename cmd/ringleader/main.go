// Command ringleader runs coordinators and workers, and is the command line of their users. Package
// main reads the environment; other packages get its values as arguments.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"runtime/debug"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/app/cli"
	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/app/recommend/commands"
	"github.com/ringleader-dev/ringleader/internal/daemonlog"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/internal/sandbox"
	"github.com/ringleader-dev/ringleader/worker/device/cuda"
)

// opener opens the stores, runs and data sets that flags and arguments name.
var opener = open.FromEnvironment()

// stderr receives logs, progress and errors. In main it is a writer that waits for no reader.
var stderr io.Writer = os.Stderr

// pipes ends the command when the reader of its output is gone.
var pipes = pipeGuard{stop: func() {}}

func main() {
	sandbox.RunLauncher()
	build, _ := debug.ReadBuildInfo() // nil without module support
	version = chooseVersion(version, build)
	cuda.SelectLibrary(os.Getenv("RINGLEADER_CUBLASLT"))
	skipFaultedLibraries()
	ctx, stop := context.WithCancel(context.Background())
	pipes.stop = stop
	w := daemonlog.NewWriter(pipes.guardFile(os.Stderr))
	stderr, opener.Stores.Warn = w, w
	code := run(ctx, os.Args[1:])
	w.Close(3 * time.Second)
	pipes.raiseSIGPIPE()
	os.Exit(code)
}

func run(ctx context.Context, args []string) int {
	ctx, stop := signal.NotifyContext(ctx, endingSignals()...)
	defer stop()
	// The workers that a command starts must not write to the file.
	errorFile := os.Getenv(errorFileVariable)
	_ = os.Unsetenv(errorFileVariable) // fails only for an invalid name
	root := newRoot()
	// No text of a user or of another machine may give orders to the terminal.
	root.SetOut(&printable.Writer{To: pipes.guardFile(os.Stdout)})
	root.SetErr(&printable.Writer{To: stderr})
	root.SetArgs(joinJSONFile(root, args))
	err := root.ExecuteContext(ctx)
	if err == nil {
		return exitcode.OK
	}
	if !pipes.isBroken() { // as in `ringleader job logs | head`, which wants no message
		reportError(err, errorFile)
	}
	return exitCode(ctx, err)
}

// endingSignals returns the signals that end a command in order. Under nohup, SIGHUP stays without
// effect.
func endingSignals() []os.Signal {
	signals := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) {
		signals = append(signals, syscall.SIGHUP)
	}
	return signals
}

// logFormat is the value of --log-format, of the processes that have a log.
var logFormat = cli.LogText

// newDaemonLog returns the log of a coordinator or worker.
func newDaemonLog() *slog.Logger { return logFormat.NewDaemonLog(stderr) }

// errorFileVariable names a file that gets the error as JSON, in the place of standard error.
const errorFileVariable = "RINGLEADER_ERROR_FILE"

// reportError writes the error that ends the program as one line. file may be empty.
func reportError(err error, file string) {
	// errors.Join puts each error on a line of its own.
	text := strings.ReplaceAll(strings.TrimSpace(err.Error()), "\n", "; ")
	if file != "" {
		document, _ := json.Marshal(struct { // texts always have JSON
			Error      string                `json:"error"`
			Objections []objection.Objection `json:"objections,omitempty"`
		}{printable.Escape(text), objection.List(err)})
		if os.WriteFile(file, append(document, '\n'), 0o600) == nil {
			return
		}
	}
	if logFormat == cli.LogJSON {
		slog.New(slog.NewJSONHandler(&printable.Writer{To: stderr}, nil)).Error(text)
		return
	}
	fmt.Fprintln(&printable.Writer{To: stderr}, "ringleader:", text)
}

// exitCode returns the exit code for the error of a command.
func exitCode(ctx context.Context, err error) int {
	if text := err.Error(); strings.HasPrefix(text, "required flag(s)") || strings.HasPrefix(text, "unknown command") {
		return exitcode.Usage // cobra has no error types for them
	}
	return exitcode.Of(ctx, err)
}

func newRoot() *cobra.Command {
	root := cli.NewGroup("ringleader", "Train neural networks on an elastic gang of workers", `
The weights depend on the job, never on the cluster: they are the same
on any number of workers, through failures, joins and restarts.`,
		"  ringleader demo\n  ringleader local job.yaml --dir run --workers 2\n  ringleader job submit job.yaml --wait")
	cobra.EnableCommandSorting = false // the help lists commands in the order of their definition
	root.SilenceErrors, root.SilenceUsage = true, true
	root.SetHelpFunc(cli.PrintHelp)
	root.SetFlagErrorFunc(func(_ *cobra.Command, err error) error { return exitcode.With(exitcode.Usage, err) })
	recommender := commands.New(cli.Env{Opener: &opener, Stderr: stderr, LogFormat: &logFormat, Version: version})
	for _, group := range []struct {
		title    string
		commands []*cobra.Command
	}{
		{"Train on this machine", []*cobra.Command{newDemo(), newRun(), newLocal(), newDebug()}},
		{"Train on a cluster", []*cobra.Command{newCoordinator(), newWorker(), newJob(), newQueue(), newSecret(), newUsage(), newDashboard(), newToken()}},
		{"Data and models", append([]*cobra.Command{recommender.Data, newCheckpoint(recommender.Checkpoint), newRuns()}, recommender.Models...)},
		{"Tests and measurements", []*cobra.Command{newBench(), newChaos(), newReproduce()}},
	} {
		root.AddGroup(&cobra.Group{ID: group.title, Title: group.title})
		for _, cmd := range group.commands {
			cmd.GroupID = group.title
			root.AddCommand(cmd)
		}
	}
	root.AddCommand(newDevices(), newVersion(), newLab(), faultsTopic())
	prepareCommands(root)
	return root
}

// prepareCommands applies the rules of all commands: the usage says how many arguments a command
// takes, wrong arguments exit like wrong flags, the help explains the values of flags, and --json
// and RUN mean the same everywhere.
func prepareCommands(cmd *cobra.Command) {
	cli.PrepareFlags(cmd.Flags())
	cli.PrepareJSON(cmd)
	prepareRuns(cmd)
	cmd.Flags().BoolP("help", "h", false, "show this help")
	cmd.DisableFlagsInUseLine = !cli.HasFlags(cmd)
	check := cmd.Args
	if check == nil {
		check = argumentsOf(cmd.Use)
	}
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if err := check(cmd, args); err != nil {
			return exitcode.With(exitcode.Usage, fmt.Errorf("%w; %s", err, suggestUsage(cmd, args)))
		}
		return nil
	}
	for _, sub := range cmd.Commands() {
		prepareCommands(sub)
	}
}

// argumentsOf returns the check of the arguments in a usage, such as "set ID FIELD=VALUE...".
func argumentsOf(usage string) cobra.PositionalArgs {
	usage, _, _ = strings.Cut(usage, " --")
	n := strings.Count(usage, " ")
	switch {
	case n == 0:
		return cobra.NoArgs
	case strings.HasSuffix(usage, "...]"):
		return cobra.MinimumNArgs(n - 1)
	case strings.HasSuffix(usage, "]"):
		return cobra.MaximumNArgs(n)
	case strings.HasSuffix(usage, "..."):
		return cobra.MinimumNArgs(n)
	}
	return cobra.ExactArgs(n)
}

// suggestUsage returns a hint for a user who gave a command wrong arguments.
func suggestUsage(cmd *cobra.Command, args []string) string {
	if !cmd.HasSubCommands() {
		return "usage: " + cmd.UseLine()
	}
	cmd.SuggestionsMinimumDistance = 2
	if names := cmd.SuggestionsFor(args[0]); len(names) > 0 {
		return "did you mean " + strings.Join(names, " or ") + "?"
	}
	return "see " + cmd.CommandPath() + " --help"
}
