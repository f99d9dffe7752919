package main

import (
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/app/cli"
	"github.com/ringleader-dev/ringleader/internal/place"
)

// joinJSONFile rewrites "--json FILE", the form of version 0.4, to "--json=FILE". The word after
// --json stays an argument if it cannot be a file, or if the command needs the argument.
func joinJSONFile(root *cobra.Command, args []string) []string {
	cmd, _, err := root.Find(args)
	if err != nil || cli.JSONOf(cmd) == nil {
		return args
	}
	for i := 0; i+1 < len(args) && args[i] != "--"; i++ {
		name, isFlag := strings.CutPrefix(args[i], "--")
		if f := cmd.Flags().Lookup(name); isFlag && f != nil && f.NoOptDefVal == "" {
			i++ // its value
		} else if word := args[i+1]; args[i] == "--json" && (word == "-" || !cli.JSONOf(cmd).IsSwitch() && canBeFile(word)) {
			joined := slices.Concat(args[:i], []string{"--json=" + word}, args[i+2:])
			if word == "-" || hasArguments(joined) || !hasArguments(args) {
				args = joined
			}
		}
	}
	return args
}

// canBeFile reports whether a word is neither a flag nor plainly a run.
func canBeFile(word string) bool {
	info, err := os.Stat(word)
	return !strings.HasPrefix(word, "-") && !place.IsURL(word) && !fullJobID.MatchString(word) && (err != nil || !info.IsDir())
}

// hasArguments reports whether a command line has the arguments that its command takes.
func hasArguments(args []string) bool {
	cmd, rest, err := newRoot().Find(args)
	if err != nil {
		return false
	}
	cmd.SetOut(io.Discard)
	err = cmd.ParseFlags(rest)
	// Although --resume makes FILE optional, "--json job.yaml" must never overwrite the job file.
	_ = cmd.Flags().Set("resume", "") // most commands lack the flag
	return err == nil && cmd.ValidateArgs(cmd.Flags().Args()) == nil
}
