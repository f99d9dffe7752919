package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/ringleader-dev/ringleader/app/cli"
	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

func newSecret() *cobra.Command {
	return cli.NewGroup("secret", "Keep tokens and passwords for the programs of jobs", `
A job names its secrets in how.secrets. Its program and uv get them as environment
variables. No command shows a value.`,
		"  ringleader secret set HF_TOKEN < token.txt\n  ringleader secret list",
		secretSet(), secretList(), secretDelete())
}

func addHolderFlags(cmd *cobra.Command, person, queue *string) {
	cmd.Flags().StringVar(queue, "queue", "", "NAME: use this queue's secret (administrators only)")
	cmd.Flags().StringVar(person, "person", "", "NAME: use this person's secret (administrators only)")
}

func secretSet() *cobra.Command {
	var req rpcpb.SetSecretRequest
	cmd := &cobra.Command{
		Use: "set NAME", Short: "Create or replace a secret, with the value from standard input",
		Long: `
In a terminal, the command asks for one line and does not show it. The trailing newline
of a single-line value is removed. Running programs keep the old value.`,
		Example: "  ringleader secret set HF_TOKEN\n  ringleader secret set UV_INDEX_CORP_PASSWORD --queue ads < password.txt",
	}
	addHolderFlags(cmd, &req.Person, &req.Queue)
	return clusterCommand(cmd, nil, func(ctx context.Context, cl *client.Client, args []string, _ io.Writer) (err error) {
		req.Name = args[0]
		if err := job.CheckVariableName(req.Name); err != nil {
			return exitcode.With(exitcode.Input, fmt.Errorf("the secret %w", err))
		}
		if req.Value, err = readSecretValue(ctx, cmd, req.Name); err != nil {
			return exitcode.With(exitcode.Input, fmt.Errorf("read the value of %s: %w", req.Name, err))
		}
		_, err = cl.SetSecret(ctx, &req)
		return err
	})
}

// readSecretValue reads standard input until its end, or a line of a terminal, or until ctx ends.
func readSecretValue(ctx context.Context, cmd *cobra.Command, name string) (_ []byte, err error) {
	read := func() ([]byte, error) {
		return io.ReadAll(io.LimitReader(cmd.InOrStdin(), int64(job.MaxSecretBytes+len("\r\n")+1)))
	}
	if f, ok := cmd.InOrStdin().(*os.File); ok && term.IsTerminal(int(f.Fd())) {
		before, err := term.GetState(int(f.Fd()))
		if err != nil {
			return nil, err
		}
		defer func() { _ = term.Restore(int(f.Fd()), before) }() // Ctrl-C leaves the echo off
		defer fmt.Fprintln(cmd.ErrOrStderr())
		fmt.Fprintf(cmd.ErrOrStderr(), "Value of %s: ", name)
		read = func() ([]byte, error) { return term.ReadPassword(int(f.Fd())) }
	}
	var value []byte
	done := make(chan error, 1)
	go func() { // a read cannot be cancelled, and ends with the process
		var err error
		value, err = read()
		done <- err
	}()
	select {
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	case err = <-done:
	}
	// echo and editors add a line break. A key of several lines needs its last one.
	if line, rest, _ := bytes.Cut(value, []byte("\n")); len(rest) == 0 {
		value = bytes.TrimSuffix(line, []byte("\r"))
	}
	return value, err
}

func secretList() *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use: "list", Short: "List the secrets that your jobs can get, without their values",
		Long: "Administrators see the secrets of all people and queues.", Example: "  ringleader secret list",
	}
	cli.AddJSONSwitch(cmd, &asJSON)
	return clusterCommand(cmd, nil, func(ctx context.Context, cl *client.Client, _ []string, out io.Writer) error {
		secrets, err := cl.ListSecrets(ctx)
		if err != nil {
			return err
		}
		return cli.PrintList(out, asJSON, api.DescribeSecrets(secrets...), "NAME\tOF\tSET (UTC)\tBY", func(s api.Secret) string {
			holder, note := s.Person, ""
			if s.Queue != "" {
				holder = "queue " + s.Queue
			}
			if s.Unreadable {
				note = "\tunreadable: sealed with another cluster key"
			}
			return fmt.Sprintf("%s\t%s\t%s\t%s%s", s.Name, holder, s.Set.Format(time.DateTime), s.SetBy, note)
		})
	})
}

func secretDelete() *cobra.Command {
	var req rpcpb.DeleteSecretRequest
	cmd := &cobra.Command{
		Use: "delete NAME", Short: "Delete a secret",
		Long:    "Running programs keep the value. No further worker can open a job that needs it.",
		Example: "  ringleader secret delete HF_TOKEN",
	}
	addHolderFlags(cmd, &req.Person, &req.Queue)
	return clusterCommand(cmd, nil, func(ctx context.Context, cl *client.Client, args []string, _ io.Writer) error {
		req.Name = args[0]
		return cl.DeleteSecret(ctx, &req)
	})
}
