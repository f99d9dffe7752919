package cli

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// NewGroup returns a command that only has subcommands.
func NewGroup(use, short, long, example string, subcommands ...*cobra.Command) *cobra.Command {
	cmd := &cobra.Command{
		Use: use, Short: short, Long: long, Example: example,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(subcommands...)
	return cmd
}

// PrintHelp prints the help of a command. Unlike cobra's help, it wraps the descriptions of flags.
func PrintHelp(cmd *cobra.Command, _ []string) {
	w := cmd.OutOrStdout()
	fmt.Fprintln(w, wrapText(cmd.Short+".", helpWidth(w), ""))
	paragraphs := SplitParagraphs(cmd.Long)
	if TakesRuns(cmd) && !slices.Contains(paragraphs, AboutRuns) {
		paragraphs = append(paragraphs, AboutRuns)
	}
	for _, p := range paragraphs {
		if !IsPreformatted(p) {
			p = wrapText(p, helpWidth(w), "")
		}
		fmt.Fprintf(w, "\n%s\n", p)
	}
	if cmd.Runnable() { // and no topic
		fmt.Fprint(w, "\nUsage:\n")
		if HasFlags(cmd) || !cmd.HasSubCommands() {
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
	if HasFlags(cmd) {
		printFlags(w, cmd)
	}
	if cmd.HasAvailableSubCommands() {
		fmt.Fprintf(w, "\n\"%s COMMAND --help\" describes a command.\n", cmd.CommandPath())
	}
}

// HasFlags tells whether a command has flags besides --help.
func HasFlags(cmd *cobra.Command) (found bool) {
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) { found = found || !f.Hidden && f.Name != "help" })
	return found
}

// RareFlags are flags that most users never need, of all commands.
var RareFlags = []string{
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
		if slices.Contains(RareFlags, f.Name) {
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

// MaxHelpWidth is the number of columns at which the help wraps in a wide terminal.
const MaxHelpWidth = 100

// helpWidth returns the width of the terminal, at most MaxHelpWidth.
func helpWidth(w io.Writer) int {
	return min(cmp.Or(TerminalWidth(w), MaxHelpWidth), MaxHelpWidth)
}

// SplitParagraphs returns the paragraphs of a command's description.
func SplitParagraphs(text string) []string {
	if text = strings.Trim(text, "\n"); text == "" {
		return nil
	}
	return strings.Split(text, "\n\n")
}

// IsPreformatted reports whether a paragraph has an indented line, as lists and tables do.
func IsPreformatted(paragraph string) bool { return strings.Contains("\n"+paragraph, "\n ") }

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
