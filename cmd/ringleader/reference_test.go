package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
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
		updateCommand, toMarkdown(aboutRuns), flagTable)
	for _, row := range slices.Sorted(maps.Keys(uses)) {
		if uses[row] >= sharedFrom {
			page.WriteString(row)
		}
	}
	for _, cmd := range commands {
		words := wordsOf(cmd)
		fmt.Fprintf(&page, "\n#%s %s\n\n", strings.Repeat("#", len(words)), strings.Join(words, " "))
		if strings.Contains(cmd.Use, " ") {
			fmt.Fprintf(&page, "`%s %s`: ", cmd.Parent().CommandPath(), cmd.Use)
		}
		page.WriteString(toMarkdown(cmd.Short) + ".\n")
		for _, p := range splitParagraphs(cmd.Long) {
			if isPreformatted(p) {
				fmt.Fprintf(&page, "\n```text\n%s\n```\n", p)
			} else if p != aboutRuns {
				fmt.Fprintf(&page, "\n%s\n", toMarkdown(p))
			}
		}
		var shared []string
		head := flagTable
		for _, f := range listShownFlags(cmd) {
			if row := formatFlagRow(f); uses[row] >= sharedFrom {
				shared = append(shared, "`--"+f.Name+"`")
			} else {
				page.WriteString(head + row)
				head = ""
			}
		}
		if len(shared) > 0 {
			fmt.Fprintf(&page, "\nShared flags: %s.\n", strings.Join(shared, ", "))
		}
	}
	checkGenerated(t, "../../docs/reference/commands.md", page.String())
}

// apiNode has the fields of those objects of OpenAPI that the reference shows.
type apiNode struct {
	Ref                            string `json:"$ref"`
	Name, In, Summary, Description string
	Type                           string
	Enum                           []any
	Default                        any
	Schema, Items, RequestBody     *apiNode
	Parameters                     []apiNode
	Content, Responses, Properties map[string]apiNode
}

func (n *apiNode) formatType() string {
	switch name, isRef := strings.CutPrefix(n.Ref, "#/components/schemas/"); {
	case isRef:
		return fmt.Sprintf("[%s](#%s)", name, strings.ToLower(name))
	case n.Items != nil:
		return "list of " + n.Items.formatType()
	case len(n.Enum) > 0:
		return "`" + strings.Join(strings.Fields(strings.Trim(fmt.Sprint(n.Enum), "[]")), "`, `") + "`"
	case n.Default != nil:
		return fmt.Sprintf("%s, default %v", n.Type, n.Default)
	}
	return n.Type
}

func (n *apiNode) formatContent() string {
	var kinds []string
	for _, media := range slices.Sorted(maps.Keys(n.Content)) {
		if s := n.Content[media].Schema; s != nil && s.Ref != "" {
			kinds = append(kinds, s.formatType())
		} else {
			kinds = append(kinds, "`"+media+"`")
		}
	}
	return strings.Join(kinds, " or ")
}

func TestReferenceOfHTTP(t *testing.T) {
	text, err := os.ReadFile("../../gateway/openapi.json")
	noError(t, err)
	var api struct {
		Paths      map[string]map[string]apiNode
		Components struct{ Schemas map[string]apiNode }
	}
	noError(t, json.Unmarshal(text, &api))
	const file = "../../docs/reference/http.md"
	present, err := os.ReadFile(file)
	noError(t, err)
	introduction, _, _ := strings.Cut(string(present), "## Paths\n")
	var page strings.Builder
	fmt.Fprintf(&page, "%s## Paths\n\n<!-- The rest of this page is generated from gateway/openapi.json by: %s -->\n", introduction, updateCommand)
	addItem := func(name, kind, description string) {
		if kind != "" {
			name += " (" + kind + ")"
		}
		fmt.Fprintln(&page, strings.TrimSuffix("* "+name+": "+toMarkdown(description), ": "))
	}
	for _, path := range slices.Sorted(maps.Keys(api.Paths)) {
		for _, method := range slices.Sorted(maps.Keys(api.Paths[path])) {
			o := api.Paths[path][method]
			fmt.Fprintf(&page, "\n### `%s %s`\n\n%s\n\n", strings.ToUpper(method), path, toMarkdown(o.Summary+". "+o.Description))
			for _, p := range o.Parameters {
				addItem(p.In+" `"+p.Name+"`", p.Schema.formatType(), p.Description)
			}
			if o.RequestBody != nil {
				addItem("body", o.RequestBody.formatContent(), o.RequestBody.Description)
			}
			for _, code := range slices.Sorted(maps.Keys(o.Responses)) {
				if r := o.Responses[code]; r.Ref == "" {
					addItem("status "+code, r.formatContent(), r.Description)
				}
			}
		}
	}
	page.WriteString("\n## Documents\n")
	for _, name := range slices.Sorted(maps.Keys(api.Components.Schemas)) {
		s := api.Components.Schemas[name]
		fmt.Fprintf(&page, "\n### %s\n", name)
		if s.Description != "" {
			fmt.Fprintf(&page, "\n%s\n", toMarkdown(s.Description))
		}
		if len(s.Properties) > 0 {
			page.WriteString("\n")
		}
		for _, field := range slices.Sorted(maps.Keys(s.Properties)) {
			p := s.Properties[field]
			addItem("`"+field+"`", p.formatType(), p.Description)
		}
	}
	checkGenerated(t, file, page.String())
}
