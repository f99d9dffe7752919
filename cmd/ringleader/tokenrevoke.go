package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

func tokenRevoke() *cobra.Command {
	var serial, name string
	cmd := &cobra.Command{
		Use: "revoke [TOKEN]", Short: "Revoke a token, or lock a person out",
		Long: `
TOKEN is the first column of ringleader token list, or a token file. The token is
refused from then on, even on open connections.

--name refuses all tokens with that name, including ones issued later, until "ringleader
token admit". The person's jobs keep running.`,
		Example: "  ringleader token revoke K3QW7ZPA2M4B\n  ringleader token revoke ci.token\n  ringleader token revoke --name sam",
		Args:    cobra.MaximumNArgs(1),
		PreRunE: func(_ *cobra.Command, args []string) (err error) {
			if (len(args) == 0) == (name == "") {
				return exitcode.With(exitcode.Usage, errors.New("want either TOKEN or --name NAME"))
			}
			if len(args) > 0 {
				serial, name, err = findToken(args[0])
			}
			return err
		},
	}
	cmd.Flags().StringVar(&name, "name", "", "NAME: lock out this person, in place of TOKEN")
	return clusterCommand(cmd, nil, func(ctx context.Context, cl *client.Client, _ []string, out io.Writer) error {
		if serial == "" {
			return lockOut(ctx, cl, name, out)
		}
		err := cl.RevokeToken(ctx, serial, name)
		if err == nil {
			fmt.Fprintf(out, "%s is revoked\n", cmp.Or(name, serial))
		}
		return err
	})
}

// lockOut also tells what the cluster knows of the name, since no list can reveal a mistyped one.
func lockOut(ctx context.Context, cl *client.Client, name string, out io.Writer) error {
	if err := cl.LockOut(ctx, name); err != nil {
		return err
	}
	fmt.Fprintf(out, "%s is locked out: all tokens with this name are refused\n", name)
	jobs, errJobs := cl.List(ctx)
	tokens, errTokens := cl.ListTokens(ctx)
	if errJobs != nil || errTokens != nil {
		return nil // the name is locked out
	}
	jobs = slices.DeleteFunc(jobs, func(j *rpcpb.JobInfo) bool { return j.Owner != name })
	if len(jobs) == 0 && !slices.ContainsFunc(tokens, func(t *rpcpb.TokenInfo) bool { return t.Name == name && t.Serial != "" }) {
		fmt.Fprintln(out, "the cluster knows no job and no recent call of this name; check its spelling")
	}
	if jobs = slices.DeleteFunc(jobs, func(j *rpcpb.JobInfo) bool { return j.EndedMs != 0 }); len(jobs) > 0 {
		fmt.Fprintf(out, "%d jobs of this name go on, such as %s; ringleader job cancel ends them\n", len(jobs), jobs[0].Id)
	}
	return nil
}

func tokenAdmit() *cobra.Command {
	return clusterCommand(&cobra.Command{
		Use: "admit NAME", Short: "Admit a person who was locked out",
		Long: `
All tokens with this name work again, including earlier ones, unless they have expired
or were revoked one by one. If one of them is lost, give the person another name.`,
		Example: "  ringleader token admit sam",
	}, nil, func(ctx context.Context, cl *client.Client, args []string, out io.Writer) error {
		err := cl.Admit(ctx, args[0])
		if err == nil {
			fmt.Fprintf(out, "%s is not locked out; earlier tokens with this name work too\n", args[0])
		}
		return err
	})
}

// findToken returns the serial and the name of the token in a file. An argument that names no file
// is a serial.
func findToken(arg string) (serial, name string, err error) {
	if _, err := os.Stat(arg); err != nil {
		if !identity.IsSerial(arg) {
			return "", "", exitcode.With(exitcode.Input,
				fmt.Errorf("%s: want a token file, or the number of a token as in K3QW7ZPA2M4B; --name locks a person out", arg))
		}
		return arg, "", nil
	}
	keys, err := identity.Open(arg, nil)
	if err != nil {
		return "", "", exitcode.With(exitcode.Input, err)
	}
	t := keys.Token()
	if t == nil {
		return "", "", exitcode.With(exitcode.Input, fmt.Errorf("%s: keys cannot be revoked; change the cluster key instead", arg))
	}
	return t.Serial, t.Name, nil
}
