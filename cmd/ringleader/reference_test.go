package main

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/ringleader-dev/ringleader/app/cli"
)

const updateCommand = "go test ./cmd/ringleader -run TestReference -update"

// checkGenerated fails if a file lacks the text. With -update, it writes the file.
func checkGenerated(t *testing.T, file, want string) {
	if *update {
		noError(t, os.WriteFile(file, []byte(want), 0o644))
	} else if text, err := os.ReadFile(file); err != nil || string(text) != want {
		t.Errorf("%s is stale; run: %s", file, updateCommand)
	}
}

var flagInText = regexp.MustCompile(`(^|[\s(])(--[a-z][a-z-]*(=FILE)?|\$[A-Z_]+)`)

// toMarkdown returns a plain text as one line of Markdown, which may be the cell of a table.
func toMarkdown(text string) string {
	text = strings.NewReplacer("|", `\|`, "*", `\*`, "<", "&lt;", "[", `\[`).Replace(strings.Join(strings.Fields(text), " "))
	return flagInText.ReplaceAllString(text, "$1`$2`")
}

func formatFlagRow(f *pflag.Flag) string {
	name, usage := "--"+f.Name, toMarkdown(f.Usage)
	if kind, _ := pflag.UnquoteUsage(f); kind != "" {
		name += " " + strings.ReplaceAll(kind, "|", `\|`)
	}
	// The environment sets the defaults of the flags that name a variable.
	if !slices.Contains([]string{"", "0", "0s", "false", "[]"}, f.DefValue) && (f.Name == "coordinators" || !strings.Contains(f.Usage, "$")) {
		usage += " (default `" + f.DefValue + "`)"
	}
	return fmt.Sprintf("| `%s` | %s |\n", name, usage)
}

func listShownFlags(cmd *cobra.Command) (flags []*pflag.Flag) {
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden && f.Name != "help" {
			flags = append(flags, f)
		}
	})
	return flags
}

func TestReferenceOfCommands(t *testing.T) {
	t.Setenv("RINGLEADER_COORDINATORS", "")
	const flagTable, sharedFrom = "\n| flag | meaning |\n|---|---|\n", 4
	commands := slices.DeleteFunc(listCommands(newRoot())[1:], func(c *cobra.Command) bool { return c.Hidden || c.Parent().Hidden })
	var tools []*cobra.Command // with which people test Ringleader itself
	for _, cmd := range commands {
		if slices.Contains([]string{"bench", "chaos", "faults", "reproduce"}, wordsOf(cmd)[0]) {
			tools = append(tools, cmd)
		}
	}
	commands = slices.DeleteFunc(commands, func(c *cobra.Command) bool { return slices.Contains(tools, c) })
	uses := map[string]int{}
	for _, cmd := range commands {
		for _, f := range listShownFlags(cmd) {
			uses[formatFlagRow(f)]++
		}
	}
	var page strings.Builder
	fmt.Fprintf(&page, "# Commands\n\n<!-- Generated from the commands by: %s -->\n\n"+
		"`ringleader COMMAND --help` prints the same, with examples. The [exit code](exit-codes.md) says how a command ended.\n\n"+
		"## Runs and jobs\n\n%s A folder that is a run comes before a job with its name as the key.\n\n"+
		"## Shared flags\n\n`--json FILE` and `--json -` work too. So put `--json` after the arguments.\n%s",
		updateCommand, toMarkdown(cli.AboutRuns), flagTable)
	for _, row := range slices.Sorted(maps.Keys(uses)) {
		if uses[row] >= sharedFrom {
			page.WriteString(row)
		}
	}
	importRows := map[string]bool{} // "data add" shares most of them
	for _, cmd := range commands {
		words := wordsOf(cmd)
		name := strings.Join(words, " ")
		fmt.Fprintf(&page, "\n#%s %s\n\n", strings.Repeat("#", len(words)), name)
		if strings.Contains(cmd.Use, " ") {
			fmt.Fprintf(&page, "`%s %s`: ", cmd.Parent().CommandPath(), cmd.Use)
		}
		page.WriteString(toMarkdown(cmd.Short) + ".\n")
		for _, p := range cli.SplitParagraphs(cmd.Long) {
			if cli.IsPreformatted(p) {
				fmt.Fprintf(&page, "\n```text\n%s\n```\n", p)
			} else if p != cli.AboutRuns {
				fmt.Fprintf(&page, "\n%s\n", toMarkdown(p))
			}
		}
		var shared, imported []string
		head := flagTable
		for _, f := range listShownFlags(cmd) {
			if row := formatFlagRow(f); uses[row] >= sharedFrom {
				shared = append(shared, "`--"+f.Name+"`")
			} else if name == "data add" && importRows[row] {
				imported = append(imported, "`--"+f.Name+"`")
			} else {
				page.WriteString(head + row)
				head = ""
				if name == "data import" {
					importRows[row] = true
				}
			}
		}
		if len(imported) > 0 {
			fmt.Fprintf(&page, "\nAs for [data import](#data-import): %s.\n", strings.Join(imported, ", "))
		}
		if len(shared) > 0 {
			fmt.Fprintf(&page, "\nShared flags: %s.\n", strings.Join(shared, ", "))
		}
	}
	page.WriteString("\n## Benchmarks and tests\n\nRun these commands with `--help` to see their flags.\n\n| command | purpose |\n|---|---|\n")
	for _, cmd := range tools {
		if !cmd.HasSubCommands() {
			fmt.Fprintf(&page, "| `%s` | %s |\n", strings.Join(wordsOf(cmd), " "), toMarkdown(cmd.Short))
		}
	}
	checkGenerated(t, "../../docs/reference/commands.md", page.String())
}
