package commands

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"go.uber.org/goleak"

	"github.com/ringleader-dev/ringleader/app/cli"
	"github.com/ringleader-dev/ringleader/app/open"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// command runs a command line of the recommender within the test.
func command(t *testing.T, args ...string) (output string, err error) {
	t.Helper()
	var out strings.Builder
	set := New(cli.Env{Opener: &open.Opener{}, Stderr: &out, LogFormat: new(cli.LogText)})
	root := &cobra.Command{Use: "ringleader", SilenceErrors: true, SilenceUsage: true}
	root.AddCommand(set.Data, cli.NewGroup("checkpoint", "", "", "", set.Checkpoint...))
	root.AddCommand(set.Models...)
	root.SetArgs(args)
	root.SetOut(&out)
	root.SetErr(&out)
	err = root.ExecuteContext(t.Context())
	return out.String(), err
}
