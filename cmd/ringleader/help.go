package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/ringleader-dev/ringleader/lab/chaos"
)

// newGroup returns a command that only has subcommands.
func newGroup(use, short, long, example string, subcommands ...*cobra.Command) *cobra.Command {
	cmd := &cobra.Command{
		Use: use, Short: short, Long: long, Example: example,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(subcommands...)
	return cmd
}

// faultsTopic is what "ringleader help faults" prints. It is no command.
func faultsTopic() *cobra.Command {
	return &cobra.Command{
		Use: "faults", Short: "Faults that local and demo inject",
		Long:    "Each --fault is one of these:\n\n" + chaos.Help(),
		Example: "  ringleader local job.yaml --dir run --workers 3 --fault kill:worker:1@20",
	}
}

// printHelp prints the help of a command. Unlike cobra's help, it wraps the descriptions of flags.
func printHelp(cmd *cobra.Command, _ []string) {
	w := cmd.OutOrStdout()
	fmt.Fprintln(w, wrapText(cmd.Short+".", helpWidth(w), ""))
	paragraphs := splitParagraphs(cmd.Long)
	if takesRuns(cmd) && !slices.Contains(paragraphs, aboutRuns) {
		paragraphs = append(paragraphs, aboutRuns)
	}
	for _, p := range paragraphs {
		if !isPreformatted(p) {
			p = wrapText(p, helpWidth(w), "")
		}
		fmt.Fprintf(w, "\n%s\n", p)
	}
	if cmd.Runnable() { // and no topic
		fmt.Fprint(w, "\nUsage:\n")
		if hasFlags(cmd) || !cmd.HasSubCommands() {
			fmt.Fprintf(w, "  %s\n", cmd.UseLine())
		}
		if cmd.HasAvailableSubCommands() {
			fmt.Fprintf(w, "  %s COMMAND\n", cmd.CommandPath())
		}
	}
	if cmd.HasExample() {
		fmt.Fprintf(w, "\nExamples:\n%s\n", cmd.Example)
	}
	printCommands(w, cmd)
	if hasFlags(cmd) {
		printFlags(w, cmd)
	}
	if cmd.HasAvailableSubCommands() {
		fmt.Fprintf(w, "\n\"%s COMMAND --help\" describes a command.\n", cmd.CommandPath())
	}
}

// hasFlags tells whether a command has flags besides --help.
func hasFlags(cmd *cobra.Command) (found bool) {
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) { found = found || !f.Hidden && f.Name != "help" })
	return found
}

// rareFlags are flags that most users never need, of all commands.
var rareFlags = []string{
	// of several commands
	"isa", "own-products", "lanes", "placement", "log-format",
	// worker
	"id", "cache", "cache-size", "cache-age", "advertise", "program-user", "sandbox", "sandbox-hide", "sandbox-allow", "metrics-password-file",
	// coordinator
	"raft-heartbeat", "ring-encryption", "ring-transport",
	// serve
	"reload", "queue", "deadline", "drain",
	// embed
	"from", "part-users",
	// data import
	"sql", "items-csv", "min-item-users", "allow-future", "round-vectors", "memory", "requests", "labels", "rank-cut", "rank-until",
	// reproduce
	"coverage-users", "scores", "validation-days",
}

// printFlags lists the flags of a command, and after them the rare ones.
func printFlags(w io.Writer, cmd *cobra.Command) {
	common, rare := pflag.NewFlagSet("", pflag.ContinueOnError), pflag.NewFlagSet("", pflag.ContinueOnError)
	common.SortFlags, rare.SortFlags = false, false
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if slices.Contains(rareFlags, f.Name) {
			rare.AddFlag(hideSwitchValue(f))
		} else {
			common.AddFlag(hideSwitchValue(f))
		}
	})
	fmt.Fprintf(w, "\nFlags:\n%s", common.FlagUsagesWrapped(helpWidth(w)))
	if rare.HasAvailableFlags() {
		fmt.Fprintf(w, "\nFlags for special cases:\n%s", rare.FlagUsagesWrapped(helpWidth(w)))
	}
}

// hideSwitchValue returns a copy of a flag that pflag prints without "[=true|false]". It adds that
// to each value with a method IsBoolFlag.
func hideSwitchValue(f *pflag.Flag) *pflag.Flag {
	shown := *f
	if f.Value.Type() == "bool" {
		shown.Value = &namedValue{f.Value, "bool"}
	}
	return &shown
}

// printCommands lists the subcommands by group.
func printCommands(w io.Writer, cmd *cobra.Command) {
	if !cmd.HasAvailableSubCommands() {
		return
	}
	rest := &cobra.Group{Title: "Commands"}
	if len(cmd.Groups()) > 0 {
		rest.Title = "Other commands"
	}
	for _, group := range append(cmd.Groups(), rest) {
		title := "\n" + group.Title + ":\n"
		for _, sub := range cmd.Commands() {
			if sub.IsAvailableCommand() && sub.GroupID == group.ID {
				fmt.Fprintf(w, "%s  %-12s %s\n", title, sub.Name(), wrapText(sub.Short, helpWidth(w), strings.Repeat(" ", 15)))
				title = ""
			}
		}
	}
}

// prepareFlags gives the values of flags the names that the help shows, and lets commands refuse to
// run without a flag that they need. The usage of a flag says both: "DIR: directory of the run
// (required)".
func prepareFlags(flags *pflag.FlagSet) {
	flags.SortFlags = false
	flags.VisitAll(func(f *pflag.Flag) {
		if _, done := f.Value.(*namedValue); done {
			return
		}
		if strings.Contains(f.Usage, "(required)") {
			f.Annotations = map[string][]string{cobra.BashCompOneRequiredFlag: {"true"}}
		}
		if list, ok := f.Value.(pflag.SliceValue); ok && f.Value.Type() == "stringSlice" {
			f.Value = &listValue{f.Value, list}
		}
		name, usage, found := strings.Cut(f.Usage, ": ")
		if found && name == strings.ToUpper(name) {
			f.Value, f.Usage = &namedValue{f.Value, name}, usage
			f.DefValue = strings.Trim(f.DefValue, "[]") // of lists
		}
	})
}

// listValue is a list with commas, without the blanks around its elements: "a, b".
type listValue struct {
	pflag.Value
	list pflag.SliceValue
}

// Set implements pflag.Value.
func (v *listValue) Set(text string) error {
	if err := v.Value.Set(text); err != nil {
		return err
	}
	return v.list.Replace(trimList(v.list.GetSlice()))
}

// trimList removes the blanks around the elements of a list, and empty elements.
func trimList(list []string) (trimmed []string) {
	for _, element := range list {
		if element = strings.TrimSpace(element); element != "" {
			trimmed = append(trimmed, element)
		}
	}
	return trimmed
}

// namedValue is a value of a flag whose type the help shows as a name.
type namedValue struct {
	pflag.Value
	name string
}

// Type implements pflag.Value.
func (v *namedValue) Type() string { return v.name }

const maxHelpWidth = 100

// helpWidth returns the width of the terminal, at most maxHelpWidth.
func helpWidth(w io.Writer) int {
	return min(cmp.Or(terminalWidth(w), maxHelpWidth), maxHelpWidth)
}

// splitParagraphs returns the paragraphs of a command's description.
func splitParagraphs(text string) []string {
	if text = strings.Trim(text, "\n"); text == "" {
		return nil
	}
	return strings.Split(text, "\n\n")
}

// isPreformatted reports whether a paragraph has an indented line, as lists and tables do.
func isPreformatted(paragraph string) bool { return strings.Contains("\n"+paragraph, "\n ") }

// wrapText breaks a text into lines. The caller has written as much as indent into the first one.
func wrapText(text string, width int, indent string) string {
	var lines []string
	for word := range strings.FieldsSeq(text) {
		if last := len(lines) - 1; last >= 0 && len(indent+lines[last]+word) < width {
			lines[last] += " " + word
		} else {
			lines = append(lines, word)
		}
	}
	return strings.Join(lines, "\n"+indent)
}
