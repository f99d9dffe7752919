package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/ringleader-dev/ringleader/app/cli"
	"github.com/ringleader-dev/ringleader/dataset/synth"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
)

var update = flag.Bool("update", false, "write the reference pages, and add new flags to testdata/flags.txt")

// listCommands returns a command and all commands below it.
func listCommands(cmd *cobra.Command) []*cobra.Command {
	all := []*cobra.Command{cmd}
	for _, sub := range cmd.Commands() {
		all = append(all, listCommands(sub)...)
	}
	return all
}

func wordsOf(cmd *cobra.Command) []string { return strings.Fields(cmd.CommandPath())[1:] }

// TestReferenceOfFlags holds the list of commands and flags. Scripts use them, so none that the
// docs show may go.
func TestReferenceOfFlags(t *testing.T) {
	const file = "testdata/flags.txt"
	var now []string
	for _, cmd := range listCommands(newRoot()) {
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			now = append(now, strings.TrimSuffix(cmd.CommandPath()+" --"+f.Name, " --help")+"\n")
		})
	}
	slices.Sort(now)
	text, err := os.ReadFile(file)
	noError(t, err)
	for line := range strings.Lines(string(text)) {
		if !slices.Contains(now, line) && isDocumented(t, strings.TrimSpace(line)) {
			t.Fatalf("%q is gone; every documented form must keep working", line)
		}
	}
	checkGenerated(t, file, strings.Join(now, ""))
}

// isDocumented reports whether a page names the command of a line of flags.txt, and its flag.
func isDocumented(t *testing.T, line string) (found bool) {
	command, name, _ := strings.Cut(strings.TrimPrefix(line, "ringleader "), " --")
	noError(t, filepath.WalkDir("../../docs", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".md" {
			return err
		}
		page, err := os.ReadFile(path)
		found = found || strings.Contains(string(page), command) && (name == "" || strings.Contains(string(page), "--"+name))
		return err
	}))
	return found
}

// TestJSONForms parses each form of --json in each command that has the flag.
func TestJSONForms(t *testing.T) {
	for _, c := range listCommands(newRoot()) {
		if cli.JSONOf(c) == nil {
			continue
		}
		forms := map[string]string{"--json": "-", "--json -": "-", "--json --help": "-", "--json=a.json": "a.json", "--json=false": ""}
		if !cli.JSONOf(c).IsSwitch() {
			forms["--json a.json"] = "a.json"
		}
		for form, want := range forms {
			words := wordsOf(c)
			if strings.Contains(c.Use, " ") && !strings.Contains(c.Use, "[") {
				words = append(words, "all")
			}
			root := newRoot()
			cmd, args, err := root.Find(joinJSONFile(root, append(words, strings.Fields(form)...)))
			noError(t, err)
			noError(t, cmd.ParseFlags(args))
			if got := cli.JSONOf(cmd).File(); got != want || cmd.Flags().NArg() != len(words)-len(wordsOf(c)) {
				t.Errorf("%s %s: file %q, arguments %q; want %q", c.CommandPath(), form, got, cmd.Flags().Args(), want)
			}
		}
	}
}

// TestCommandsWithoutJSON: a command has --json unless it has no result to put into fields.
func TestCommandsWithoutJSON(t *testing.T) {
	want := []string{
		// They run until they are stopped.
		"coordinator", "worker", "dashboard", "serve", "lab coordinator", "lab worker", "bench allreduce member", "bench schedule coordinator",
		// They give the terminal to a program.
		"debug", "run",
		// They print a file.
		"job init", "token new", "token issue",
		// The exit code is their result.
		"checkpoint verify", "data check", "coordinator backup", "coordinator remove", "coordinator restore", "job download", "job export",
		"queue delete", "queue set", "secret delete", "secret set", "token admit", "token revoke", "worker drain", "worker undrain",
	}
	for _, c := range listCommands(newRoot()) {
		name := strings.Join(wordsOf(c), " ")
		if listed := slices.Contains(want, name); c.Runnable() && !c.HasSubCommands() && listed == (cli.JSONOf(c) != nil) {
			t.Errorf("%s: has --json: %t, and is listed as without: %[2]t", name, listed)
		}
	}
}

// readJSON runs a command with --json, and returns its standard output without white space.
func readJSON(t *testing.T, args string) string {
	t.Helper()
	var out, compact bytes.Buffer
	root := newRoot()
	root.SetArgs(append(strings.Fields(args), "--json"))
	root.SetOut(&out)
	root.SetErr(io.Discard)
	if err := errors.Join(root.ExecuteContext(t.Context()), json.Compact(&compact, out.Bytes())); err != nil {
		t.Fatalf("%s: %v, %s", args, err, &out)
	}
	return compact.String()
}

// TestResultsAsJSON runs the commands that need no cluster and no trained model.
func TestResultsAsJSON(t *testing.T) {
	writeFiles(t, map[string]string{
		"job.yaml": "what: {data: data, steps: 2, model: {preset: tiny}}", "p.yaml": "what: {program: {file: p.py}, steps: 1}", "p.py": "x = 1",
	})
	_, err := synth.Write("data", synth.Options{Users: 400, Items: 30, Dim: 8, Seed: 3, Holdout: -1})
	noError(t, err)
	token := issueToken(t, tokenFile(t), "--role", "viewer", "--name", "ci")
	for args, want := range map[string]string{
		"version": `"version":"` + version + `"`, "devices": `"name":"cpu"`, "data describe data": `"users":400`,
		"job validate job.yaml": `"job_digest":"`, "job params job.yaml": `"name":"items.up.weight"`,
		"job submit p.yaml --dry-run":      `[{"bytes":5,"name":"p.py"}]`,
		"token show --token-file " + token: `"name":"ci","role":"viewer","valid_until":"2`,
	} {
		if got := readJSON(t, args); !strings.Contains(got, want) {
			t.Errorf("%s: %s; want %s", args, got, want)
		}
	}
}

// TestNewDataSetsAsJSON: a command that writes a data set prints the dataset.json of that data set.
func TestNewDataSetsAsJSON(t *testing.T) {
	release, err := filepath.Abs("../../lab/e2e/releases/testdata/30110cb.tar.gz")
	noError(t, err)
	logs := map[string]string{}
	for day, name := range []string{"first.csv", "second.csv"} {
		logs[name] = "user,item,time\n"
		for i := range 600 {
			logs[name] += fmt.Sprintf("u%d,i%d,%d\n", i%60, (i*i+i/7)%20, 1_700_000_000+day*864_000+i*1000)
		}
	}
	writeFiles(t, logs)
	noError(t, exec.Command("tar", "-xzf", release, "data").Run())
	for _, args := range []string{
		"data import first.csv --out shop", "data add shop second.csv --out grown", "data complete shop", "data upgrade data --out upgraded",
	} {
		got, folder := readJSON(t, args), args[strings.LastIndex(args, " "):]
		if want := readJSON(t, "data describe"+folder); got != want {
			t.Errorf("%s: %s; want %s", args, got, want)
		}
	}
}

func TestWordAfterJSON(t *testing.T) {
	writeFiles(t, map[string]string{"run/state": ""})
	for args, want := range map[string]string{
		"job show --json first":                    "",
		"runs compare --json run other":            "",
		"runs compare --json job-abcdefghij other": "",
		"local --json job.yaml --dir new":          "",
		"evaluate --json first --data shop":        "",
		"evaluate first --data --json -":           "",
		"runs compare -- --json a b":               "",
		"runs compare --json out a b":              "runs compare --json=out a b",
		"evaluate --json out --checkpoint first":   "evaluate --json=out --checkpoint first",
		"local --json out --job job.yaml":          "local --json=out --job job.yaml",
	} {
		if got := strings.Join(joinJSONFile(newRoot(), strings.Fields(args)), " "); got != want && (want != "" || got != args) {
			t.Errorf("%s: %s", args, got)
		}
	}
}

// TestSwitchWritesFile: a command that only prints JSON writes a file too, and a failure keeps it.
func TestSwitchWritesFile(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, failure := range []error{nil, os.ErrInvalid} {
		var asJSON bool
		cmd := &cobra.Command{SilenceErrors: true, SilenceUsage: true, RunE: func(cmd *cobra.Command, _ []string) error {
			if failure != nil {
				return failure
			}
			return cli.PrintList(cmd.OutOrStdout(), asJSON, []int{}, "N", nil)
		}}
		cmd.Flags().BoolVar(&asJSON, "json", false, "")
		cli.PrepareJSON(cmd)
		cmd.SetArgs([]string{"--json=list.json"})
		err := cmd.Execute()
		if text, _ := os.ReadFile("list.json"); err != failure || string(text) != "[]\n" {
			t.Errorf("file %q, %v; want an empty list, %v", text, err, failure)
		}
	}
}

// TestEachRunMayBeAJob gives the id of a job to each argument and flag that names a run. The
// command must turn to the coordinators, for which it lacks the token.
func TestEachRunMayBeAJob(t *testing.T) {
	writeFiles(t, map[string]string{"run/state": ""})
	const id = "job-abcdefghij"
	tried := 0
	for _, cmd := range listCommands(newRoot()) {
		words := wordsOf(cmd)
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if f.Annotations[cobra.BashCompOneRequiredFlag] != nil {
				words = append(words, "--"+f.Name, map[bool]string{false: "run", true: "http://127.0.0.1"}[f.Name == "mlflow"])
			}
			isRun := slices.Contains([]string{"checkpoint", "resume", "start-from", "previous", "ranker"}, f.Name)
			if isRun && f.Value.Type() != cli.RunValue {
				t.Errorf("%s --%s: its value is %s; want %s", cmd.CommandPath(), f.Name, f.Value.Type(), cli.RunValue)
			}
		})
		var lines [][]string
		if strings.Contains(cmd.Use, cli.RunValue) {
			lines = append(lines, slices.Concat(words, []string{id}))
		}
		for _, f := range cli.ListRunFlags(cmd) {
			line := slices.Concat(words, []string{"--" + f.Name, id})
			if strings.Contains(cmd.Use, " ") && cmd.Annotations[cli.ArgumentFlag] != f.Name {
				line = append(line, "run")
			}
			lines = append(lines, line)
		}
		for _, line := range lines {
			tried++
			if _, err := command(t, line...); err == nil || !strings.Contains(err.Error(), "read token file") {
				t.Errorf("%q: %v; want it to ask for the job", line, err)
			}
		}
	}
	if tried < 20 {
		t.Errorf("only %d arguments and flags name runs", tried)
	}
}

func TestUnknownRun(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, args := range []string{"job logs x", "checkpoint digest x", "runs compare x", "evaluate x --data d", "data audit x"} {
		_, err := command(t, strings.Fields(args)...)
		if err == nil || !strings.Contains(err.Error(), "ask for a job") || exitCode(t.Context(), err) != exitcode.Input {
			t.Errorf("%s: %v", args, err)
		}
	}
}

func TestFoldedTable(t *testing.T) {
	rows := [][]string{{"run", "aaaa", "bbbb", "cccc"}, {"loss", "1", "2", "3"}}
	for width, want := range map[int]string{
		0:  "run   aaaa  bbbb  cccc\nloss  1     2     3\n",
		16: "run   aaaa  bbbb\nloss  1     2\n\nrun   cccc\nloss  3\n",
		1:  "run   aaaa\nloss  1\n\nrun   bbbb\nloss  2\n\nrun   cccc\nloss  3\n",
	} {
		var got strings.Builder
		if noError(t, cli.PrintFolded(&got, rows, width)); got.String() != want {
			t.Errorf("width %d:\n%s", width, got.String())
		}
	}
}
