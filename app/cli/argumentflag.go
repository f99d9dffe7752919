package cli

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
)

// ArgumentFlag is the annotation with the name of the flag that a command's argument sets.
const ArgumentFlag = "flag of the argument"

// AddArgumentFlag gives a command an argument, which can also be given as a flag. name is RUN or
// FILE, in brackets if the command runs without it.
func AddArgumentFlag(cmd *cobra.Command, value *string, name, flag string) {
	bare := strings.Trim(name, "[]")
	cmd.Flags().StringVar(value, flag, "", bare+": the same as the argument "+bare)
	cmd.Use += " " + name
	if cmd.Annotations == nil {
		cmd.Annotations = map[string]string{}
	}
	cmd.Annotations[ArgumentFlag] = flag
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		switch given := cmd.Flags().Changed(flag); {
		case len(args) > 1:
			return cobra.MaximumNArgs(1)(cmd, args)
		case len(args) == 1 && given:
			return fmt.Errorf("%s is given twice: as %q and as --%s", bare, args[0], flag)
		case len(args) == 1:
			*value = args[0]
		case !given && name == bare:
			return fmt.Errorf("%s is missing", bare)
		}
		return nil
	}
}
