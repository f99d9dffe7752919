package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"go.uber.org/goleak"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ringleader-dev/ringleader/app/cli"
	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

func TestMain(m *testing.M) {
	// With the user's token, a command that looks for a run would call the user's cluster.
	if err := os.Setenv("RINGLEADER_TOKEN_FILE", "/nonexistent/token"); err != nil {
		panic(err)
	}
	goleak.VerifyTestMain(m)
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// command runs the program's command line within the test.
func command(t *testing.T, args ...string) (output string, err error) {
	t.Helper()
	var out strings.Builder
	root := newRoot()
	root.SetArgs(joinJSONFile(root, args))
	root.SetOut(&out)
	root.SetErr(&out)
	err = root.ExecuteContext(t.Context())
	return out.String(), err
}

// TestHelp checks that the help of each command fits the width of a terminal, and that its examples
// only use flags of the command.
func TestHelp(t *testing.T) {
	var check func(c *cobra.Command)
	check = func(c *cobra.Command) {
		if c.Short == "" || !strings.Contains(c.Example, "  ringleader ") {
			t.Errorf("%s: short help %q, example %q", c.CommandPath(), c.Short, c.Example)
		}
		var help strings.Builder
		c.SetOut(&help)
		if err := c.Help(); err != nil {
			t.Error(err)
		}
		if strings.Contains(help.String(), "[=true") {
			t.Errorf("%s --help shows a value after a switch", c.CommandPath())
		}
		for line := range strings.Lines(help.String()) {
			if n := utf8.RuneCountInString(strings.TrimSuffix(line, "\n")); n > cli.MaxHelpWidth && !strings.Contains(line, "(default ") {
				t.Errorf("%s --help: %d columns, want at most %d: %s", c.CommandPath(), n, cli.MaxHelpWidth, line)
			}
		}
		for line := range strings.Lines(c.Example) {
			for _, word := range strings.Fields(line) {
				name, isFlag := strings.CutPrefix(word, "--")
				if isFlag && strings.HasPrefix(strings.TrimSpace(line), c.CommandPath()+" ") && len(c.Commands()) == 0 && c.Flags().Lookup(name) == nil {
					t.Errorf("%s: the example uses --%s, which the command does not have", c.CommandPath(), name)
				}
			}
		}
		for _, sub := range c.Commands() {
			check(sub)
		}
	}
	check(newRoot())
}

// TestRareFlags checks that each rare flag exists, and that no command needs one.
func TestRareFlags(t *testing.T) {
	found := map[string]bool{}
	var check func(c *cobra.Command)
	check = func(c *cobra.Command) {
		c.Flags().VisitAll(func(f *pflag.Flag) {
			found[f.Name] = true
			if f.Annotations[cobra.BashCompOneRequiredFlag] != nil && slices.Contains(cli.RareFlags, f.Name) {
				t.Errorf("%s needs --%s, which the help lists as rare", c.CommandPath(), f.Name)
			}
		})
		for _, sub := range c.Commands() {
			check(sub)
		}
	}
	check(newRoot())
	for _, name := range cli.RareFlags {
		if !found[name] {
			t.Errorf("no command has --%s", name)
		}
	}
}

func TestExitCode(t *testing.T) {
	interrupted, cancel := context.WithCancel(t.Context())
	cancel()
	usage := func(args ...string) error {
		root := newRoot()
		root.SetArgs(args)
		return root.ExecuteContext(t.Context())
	}
	for _, c := range []struct {
		name string
		ctx  context.Context
		err  error
		want int
	}{
		{"plain", t.Context(), errors.New("no"), exitcode.Failed},
		{"coded, joined and wrapped", t.Context(), fmt.Errorf("x: %w", errors.Join(exitcode.With(exitcode.Input, errors.New("no")), errors.New("more"))), exitcode.Input},
		{"interrupted", interrupted, errors.New("no"), exitcode.Interrupted},
		{"a coded error that the interrupt caused", interrupted, exitcode.With(exitcode.Unreachable, fmt.Errorf("watch: %w", context.Canceled)), exitcode.Interrupted},
		{"a call that the interrupt cut off", interrupted, exitcode.WithStatus(status.Error(codes.Canceled, "x")), exitcode.Interrupted},
		{"a coded error beside the interrupt", interrupted, exitcode.With(exitcode.Input, errors.New("no")), exitcode.Input},
		{"no leader", t.Context(), exitcode.WithStatus(client.ErrNoLeader), exitcode.Unreachable},
		{"refused by the leader", t.Context(), exitcode.WithStatus(fmt.Errorf("get job: %w", status.Error(codes.NotFound, "x"))), exitcode.Input},
		{"unknown command", t.Context(), usage("bogus"), exitcode.Usage},
		{"unknown sub-command", t.Context(), usage("job", "bogus"), exitcode.Usage},
		{"unknown flag", t.Context(), usage("local", "--bogus"), exitcode.Usage},
		{"missing flag", t.Context(), usage("local", "--job", "x"), exitcode.Usage},
		{"missing argument", t.Context(), usage("job", "show"), exitcode.Usage},
		{"unknown table", t.Context(), usage("reproduce", "table-3", "--data", "x", "--dir", "y"), exitcode.Usage},
		{"two tables", t.Context(), usage("reproduce", "all", "objectives"), exitcode.Usage},
		{"port in use", t.Context(), usage("coordinator", "--data-dir", filepath.Join(t.TempDir(), "c"), "--bind", usedAddress(t), "--token-file", tokenFile(t)), exitcode.Input},
		{"directory that is a file", t.Context(), usage("coordinator", "--data-dir", tokenFile(t), "--bind", "127.0.0.1:0", "--token-file", tokenFile(t)), exitcode.Input},
	} {
		if got := exitCode(c.ctx, c.err); got != c.want {
			t.Errorf("%s (%v): exit code %d, want %d", c.name, c.err, got, c.want)
		}
	}
}

// usedAddress returns an address at which a listener exists.
func usedAddress(t *testing.T) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	noError(t, err)
	t.Cleanup(func() { noError(t, l.Close()) })
	return l.Addr().String()
}

func tokenFile(t *testing.T) string {
	file := filepath.Join(t.TempDir(), "token")
	noError(t, identity.CreateFile(file))
	return file
}

// TestUsage checks the hints after wrong arguments.
func TestUsage(t *testing.T) {
	for _, c := range []struct{ args, want string }{
		{"jobs", `unknown command "jobs" for "ringleader"; did you mean job?`},
		{"job shwo x", `unknown command "shwo" for "ringleader job"; did you mean show?`},
		{"worker drian", `unknown command "drian" for "ringleader worker"; did you mean drain?`},
		{"frobnicate", `unknown command "frobnicate" for "ringleader"; see ringleader --help`},
		{"job show", "accepts 1 arg(s), received 0; usage: ringleader job show ID [flags]"},
		{"token new 1", `unknown command "1" for "ringleader token new"; usage: ringleader token new`},
	} {
		if _, err := command(t, strings.Fields(c.args)...); err == nil || err.Error() != c.want || exitCode(t.Context(), err) != exitcode.Usage {
			t.Errorf("ringleader %s: %v; want %s", c.args, err, c.want)
		}
	}
}

func TestAdvertised(t *testing.T) {
	for _, c := range []struct {
		asked string
		bound net.IP
		want  string // empty: refused
	}{
		{"", net.IPv4(127, 0, 0, 1), "127.0.0.1:7"},
		{"host:9", net.IPv4zero, "host:9"},
		{"", net.IPv4zero, ""},
		{"", net.IPv6zero, ""},
		{"host", net.IPv4(127, 0, 0, 1), ""},
		{":9", net.IPv4(127, 0, 0, 1), ""},
	} {
		if got, err := chooseAdvertised(c.asked, &net.TCPAddr{IP: c.bound, Port: 7}); got != c.want || (err == nil) != (c.want != "") {
			t.Errorf("--advertise %q, bound to %v: %q, %v; want %q", c.asked, c.bound, got, err, c.want)
		}
	}
}

// TestOutwardAddress checks that workers of a cluster on one machine keep to loopback. The worker
// of a larger cluster listens on the interface that leads to the coordinators.
func TestOutwardAddress(t *testing.T) {
	if got := findOutwardAddress([]string{"127.0.0.1:7600", "[::1]:7600", "localhost:7600"}); got != "" {
		t.Errorf("loopback: %q, want no address", got)
	}
	own := ""
	addresses, err := net.InterfaceAddrs()
	noError(t, err)
	for _, a := range addresses {
		if ip := a.(*net.IPNet).IP; ip.IsGlobalUnicast() {
			own = ip.String()
		}
	}
	if own == "" {
		t.Skip("this machine has only loopback addresses")
	}
	if got := findOutwardAddress([]string{"127.0.0.1:7600", net.JoinHostPort(own, "7600")}); got != own {
		t.Errorf("coordinator at %s: %q", own, got)
	}
}

// TestLists checks that blanks in lists do not matter, as in "a, b".
func TestLists(t *testing.T) {
	t.Setenv("RINGLEADER_COORDINATORS", " a:1, b:2 ,")
	for _, c := range []struct{ args, want string }{
		{"job list", "[a:1,b:2]"},
		{"job list --coordinators c:1,|d:2|", "[c:1,d:2]"},
		{"job list --coordinators |c:1 --coordinators d:2", "[c:1,d:2]"},
	} {
		cmd, args, err := newRoot().Find(strings.Fields(c.args))
		noError(t, err)
		for i := range args {
			args[i] = strings.ReplaceAll(args[i], "|", " ")
		}
		noError(t, cmd.ParseFlags(args))
		if got := cmd.Flags().Lookup("coordinators").Value.String(); got != c.want {
			t.Errorf("%s: %s, want %s", c.args, got, c.want)
		}
	}
}

func TestFormatStep(t *testing.T) {
	for want, j := range map[string]*rpcpb.JobInfo{
		"3/10": {Steps: 10, Progress: &rpcpb.Progress{Step: 3}},
		"0/10": {Steps: 10},
		// A job that resumed at its last step.
		"10/10": {Steps: 10, Checkpoints: []*rpcpb.CheckpointInfo{{Step: 10}}},
		// The newest generation has not reported a step.
		"5/10": {Steps: 10, Progress: &rpcpb.Progress{Step: 3}, Generations: []*rpcpb.GenerationInfo{{FirstStep: 2}, {FirstStep: 5}}},
		// A job that counts epochs.
		"7": {Progress: &rpcpb.Progress{Step: 7}},
	} {
		if got := formatStep(api.DescribeJob(j), "/"); got != want {
			t.Errorf("%v: %q, want %q", j, got, want)
		}
	}
}
