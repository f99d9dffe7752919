package cli

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/ringleader-dev/ringleader/internal/atomicfile"
	"github.com/ringleader-dev/ringleader/internal/printable"
)

// A command defines --json with AddJSONSwitch, or with AddJSONFlag if it can print its text and
// also write a file. PrepareJSON gives both the same forms: --json prints, and --json=FILE writes a
// file.

// AddJSONSwitch adds --json to a command that prints with PrintValue or PrintList, and returns it.
func AddJSONSwitch(cmd *cobra.Command, asJSON *bool) *cobra.Command {
	cmd.Flags().BoolVar(asJSON, "json", false, "print JSON")
	return cmd
}

// AddJSONFlag adds --json. file is empty without the flag, and "-" for standard output.
func AddJSONFlag(cmd *cobra.Command, file *string) {
	cmd.Flags().StringVar(file, "json", "", "print JSON")
}

// JSONValue is the value of --json.
type JSONValue struct {
	own  pflag.Value // that the command has defined
	file string      // empty: no JSON; "-": standard output
}

// File returns where the JSON goes. Empty: no JSON; "-": standard output.
func (v *JSONValue) File() string { return v.file }

// IsSwitch reports whether the command has defined the flag with AddJSONSwitch.
func (v *JSONValue) IsSwitch() bool { return v.own.Type() == "bool" }

// Type implements pflag.Value. The help shows no name for the value of a switch.
func (v *JSONValue) Type() string { return "bool" }

// String implements pflag.Value.
func (v *JSONValue) String() string { return v.file }

// Set implements pflag.Value.
func (v *JSONValue) Set(text string) error {
	v.file = text
	// "1" and "t" are files for the commands that have always taken a file.
	if on, err := strconv.ParseBool(text); err == nil && (v.IsSwitch() || text == "true" || text == "false") {
		v.file = map[bool]string{true: "-"}[on]
	}
	if v.IsSwitch() {
		return v.own.Set(strconv.FormatBool(v.file != ""))
	}
	return v.own.Set(v.file)
}

// JSONOf returns the value of a command's --json. It returns nil if the command has no such flag.
func JSONOf(cmd *cobra.Command) *JSONValue {
	if f := cmd.Flags().Lookup("json"); f != nil {
		return f.Value.(*JSONValue)
	}
	return nil
}

// PrepareJSON gives the --json of a command, if it has one, the forms of all commands.
func PrepareJSON(cmd *cobra.Command) {
	f := cmd.Flags().Lookup("json")
	if f == nil {
		return
	}
	v, run := &JSONValue{own: f.Value}, cmd.RunE
	f.Value, f.NoOptDefVal, f.DefValue = v, "true", ""
	f.Usage += "; --json=FILE writes it to a file"
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !v.IsSwitch() || v.file == "" || v.file == "-" {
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
