package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/ringleader-dev/ringleader/internal/atomicfile"
	"github.com/ringleader-dev/ringleader/internal/place"
	"github.com/ringleader-dev/ringleader/internal/printable"
)

// A command defines --json with addJSONSwitch, or with addJSONFlag if it can print its text and
// also write a file. prepareJSON gives both the same forms: --json prints, and --json=FILE writes a
// file.

// addJSONSwitch adds --json to a command that prints with printValue or printList, and returns it.
func addJSONSwitch(cmd *cobra.Command, asJSON *bool) *cobra.Command {
	cmd.Flags().BoolVar(asJSON, "json", false, "print JSON")
	return cmd
}

// addJSONFlag adds --json. file is empty without the flag, and "-" for standard output.
func addJSONFlag(cmd *cobra.Command, file *string) {
	cmd.Flags().StringVar(file, "json", "", "print JSON")
}

// jsonValue is the value of --json.
type jsonValue struct {
	own  pflag.Value // that the command has defined
	file string      // empty: no JSON; "-": standard output
}

func (v *jsonValue) isSwitch() bool { return v.own.Type() == "bool" }

// Type implements pflag.Value. The help shows no name for the value of a switch.
func (v *jsonValue) Type() string { return "bool" }

// String implements pflag.Value.
func (v *jsonValue) String() string { return v.file }

// Set implements pflag.Value.
func (v *jsonValue) Set(text string) error {
	v.file = text
	// "1" and "t" are files for the commands that have always taken a file.
	if on, err := strconv.ParseBool(text); err == nil && (v.isSwitch() || text == "true" || text == "false") {
		v.file = map[bool]string{true: "-"}[on]
	}
	if v.isSwitch() {
		return v.own.Set(strconv.FormatBool(v.file != ""))
	}
	return v.own.Set(v.file)
}

// jsonOf returns the value of a command's --json. It returns nil if the command has no such flag.
func jsonOf(cmd *cobra.Command) *jsonValue {
	if f := cmd.Flags().Lookup("json"); f != nil {
		return f.Value.(*jsonValue)
	}
	return nil
}

// prepareJSON gives the --json of a command, if it has one, the forms of all commands.
func prepareJSON(cmd *cobra.Command) {
	f := cmd.Flags().Lookup("json")
	if f == nil {
		return
	}
	v, run := &jsonValue{own: f.Value}, cmd.RunE
	f.Value, f.NoOptDefVal, f.DefValue = v, "true", ""
	f.Usage += "; --json=FILE writes it to a file"
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !v.isSwitch() || v.file == "" || v.file == "-" {
			return run(cmd, args)
		}
		var text bytes.Buffer
		cmd.SetOut(&printable.Writer{To: &text})
		err := run(cmd, args)
		cmd.SetOut(nil)
		if err != nil && text.Len() == 0 {
			return err
		}
		if failure := atomicfile.WriteFile(v.file, text.Bytes(), 0o666); failure != nil {
			_, _ = text.WriteTo(cmd.OutOrStdout()) // the command may not be repeatable
			return errors.Join(err, fmt.Errorf("--json: %w", failure))
		}
		return err
	}
}

// joinJSONFile rewrites "--json FILE", the form of version 0.4, to "--json=FILE". The word after
// --json stays an argument if it cannot be a file, or if the command needs the argument.
func joinJSONFile(root *cobra.Command, args []string) []string {
	cmd, _, err := root.Find(args)
	if err != nil || jsonOf(cmd) == nil {
		return args
	}
	for i := 0; i+1 < len(args) && args[i] != "--"; i++ {
		name, isFlag := strings.CutPrefix(args[i], "--")
		if f := cmd.Flags().Lookup(name); isFlag && f != nil && f.NoOptDefVal == "" {
			i++ // its value
		} else if word := args[i+1]; args[i] == "--json" && (word == "-" || !jsonOf(cmd).isSwitch() && canBeFile(word)) {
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
