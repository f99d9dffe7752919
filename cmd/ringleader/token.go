package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/app/cli"
	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/job"
)

func newToken() *cobra.Command {
	return cli.NewGroup("token", "Manage the keys and tokens of a cluster", `
The cluster key is the secret of a cluster: coordinators need it, and with it all
commands are allowed. A worker needs only a worker key. People and scripts get
tokens, which allow less, expire, and can be revoked:

  viewer     sees jobs, workers and coordinators
  submitter  also submits jobs, and controls and reads the jobs submitted with its name
  admin      may do everything, except make keys and tokens`,
		"  ringleader token new > token\n  ringleader token issue --role submitter --name ci --token-file token > ci.token\n  ringleader job list --token-file ci.token",
		tokenNew(), tokenIssue(), tokenShow(), tokenList(), tokenRevoke(), tokenAdmit())
}

func tokenNew() *cobra.Command {
	return &cobra.Command{
		Use: "new", Short: "Print a new cluster key", Example: "  ringleader token new > token",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return printSecret(cmd.OutOrStdout(), identity.NewClusterKey())
		},
	}
}

// printSecret prints a key or token. If standard output is a file, only its user can read the file
// afterwards.
func printSecret(w io.Writer, s identity.Secret) error {
	if f, ok := printable.Unwrap(w).(*os.File); ok {
		if info, err := f.Stat(); err == nil && info.Mode().IsRegular() {
			if err := f.Chmod(0o600); err != nil {
				return err
			}
		}
	}
	_, err := fmt.Fprintln(w, string(s))
	return err
}

// issueFlags are the flags of token issue.
type issueFlags struct {
	cluster  clusterFlags
	role     string
	name     string
	queue    string
	validFor time.Duration
	tlsDir   string
}

const defaultValidity = 365 * 24 * time.Hour

func tokenIssue() *cobra.Command {
	var f issueFlags
	cmd := &cobra.Command{
		Use: "issue", Short: "Print a new token, or a worker key",
		Long: `
The command needs the cluster key and no coordinator. A worker key has no name and
does not expire. To revoke it, change the cluster key.`,
		Example: "  ringleader token issue --role submitter --name ci --for 2160h > ci.token\n" +
			"  ringleader token issue --role worker > worker.key\n" +
			"  ringleader token issue --role viewer --name board --tls-dir board",
		RunE: func(cmd *cobra.Command, _ []string) error { return f.issueSecret(cmd.OutOrStdout(), cmd.ErrOrStderr()) },
	}
	cmd.Flags().StringVar(&f.role, "role", "", "ROLE: viewer, submitter, admin or worker (required)")
	cmd.Flags().StringVar(&f.name, "name", "", "NAME: who uses the token; owner of the submitted jobs")
	cmd.Flags().StringVar(&f.queue, "queue", "", "NAME: queue of all jobs that are submitted with the token (default: each job's how.queue)")
	cmd.Flags().DurationVar(&f.validFor, "for", defaultValidity, "TIME: how long the token is valid, at most 17520h (two years)")
	cmd.Flags().StringVar(&f.tlsDir, "tls-dir", "", "DIR: write the token as TLS files, for gRPC programs in other languages")
	f.cluster.registerToken(cmd)
	return cmd
}

// issueSecret prints the token on stdout, and its description on stderr.
func (f *issueFlags) issueSecret(stdout, stderr io.Writer) error {
	keys, err := f.cluster.openKeys(nil)
	if err != nil {
		return err
	}
	if f.role == string(identity.Worker) {
		if f.name != "" || f.queue != "" || f.tlsDir != "" {
			return exitcode.With(exitcode.Usage, errors.New("--role worker: a worker key has no --name, no --queue and no --tls-dir"))
		}
		key, err := keys.NewWorkerKey()
		if err != nil {
			return exitcode.With(exitcode.Input, err)
		}
		return printSecret(stdout, key)
	}
	if f.validFor <= 0 {
		return exitcode.With(exitcode.Input, fmt.Errorf("--for %v: want more than 0", f.validFor))
	}
	if f.queue != "" && !job.IsQueueName(f.queue) {
		return exitcode.With(exitcode.Input, fmt.Errorf("--queue %.100q: want %s", f.queue, job.QueueNames))
	}
	secret, token, err := keys.NewToken(identity.Role(f.role), f.name, f.queue, time.Now().Add(f.validFor))
	if err != nil {
		return exitcode.With(exitcode.Input, err)
	}
	queue := ""
	if token.Queue != "" {
		queue = ", queue " + token.Queue
	}
	fmt.Fprintf(stderr, "token %s: %s %s%s, valid until %s\n", token.Serial, token.Role, token.Name, queue, formatDay(token.Until))
	if f.tlsDir == "" {
		return printSecret(stdout, secret)
	}
	name, err := keys.WriteTLS(f.tlsDir, secret)
	if err == nil {
		_, err = fmt.Fprintf(stdout, "the coordinators' name in certificates is %s\n", name)
	}
	return exitcode.With(exitcode.Input, err)
}

func formatDay(seconds int64) string { return time.Unix(seconds, 0).UTC().Format(time.DateOnly) }

// shownToken is what token show and token list say of a token.
type shownToken struct {
	Serial     string    `json:"token,omitempty"` // empty: a key, or a name that is locked out
	Name       string    `json:"name,omitempty"`
	Role       string    `json:"role,omitempty"`
	ValidUntil time.Time `json:"valid_until,omitzero"`
}

// shownSecret is a row of token show.
type shownSecret struct {
	Kind    string `json:"kind"`
	Cluster string `json:"cluster"`
	shownToken
	Queue string `json:"queue,omitempty"`
}

// listedToken is a row of token list.
type listedToken struct {
	shownToken
	LastCall   time.Time `json:"last_call,omitzero"`
	From       string    `json:"from,omitempty"`
	Revoked    time.Time `json:"revoked,omitzero"`
	RevokedBy  string    `json:"revoked_by,omitempty"`
	KeyRemoved bool      `json:"key_removed,omitempty"`
}

func tokenShow() *cobra.Command {
	var asJSON bool
	var cluster clusterFlags
	cmd := &cobra.Command{
		Use: "show", Short: "Describe the secrets in a token file, without showing them",
		Long: `
Keys and tokens of one cluster have the same fingerprint. If the file has several
secrets, the first is used, and all are accepted.`,
		Example: "  ringleader token show --token-file ci.token",
		RunE: func(cmd *cobra.Command, _ []string) error {
			keys, err := cluster.openKeys(nil)
			if err != nil {
				return err
			}
			var list []shownSecret
			for _, d := range keys.Describe() {
				s := shownSecret{Kind: d.Kind, Cluster: d.Cluster}
				if t := d.Token; t != nil {
					s.shownToken = shownToken{Serial: t.Serial, Name: t.Name, Role: string(t.Role), ValidUntil: time.Unix(t.Until, 0).UTC()}
					s.Queue = t.Queue
				}
				list = append(list, s)
			}
			return cli.PrintList(cmd.OutOrStdout(), asJSON, list, "KIND\tCLUSTER\tROLE\tNAME\tTOKEN\tVALID UNTIL\tQUEUE", func(s shownSecret) string {
				return strings.Join([]string{s.Kind, s.Cluster, s.Role, s.Name, s.Serial, formatTime(s.ValidUntil, time.DateOnly), s.Queue}, "\t")
			})
		},
	}
	cluster.registerToken(cmd)
	return cli.AddJSONSwitch(cmd, &asJSON)
}

func tokenList() *cobra.Command {
	var asJSON bool
	cmd := clusterCommand(&cobra.Command{
		Use: "list", Short: "List the tokens that are in use, and the revoked ones",
		Long: `
The cluster does not store tokens. The leader lists the tokens that were used since
it became the leader. The token (all) stands for a name that is locked out.`,
		Example: "  ringleader token list",
	}, nil, func(ctx context.Context, cl *client.Client, _ []string, out io.Writer) error {
		tokens, err := cl.ListTokens(ctx)
		if err != nil {
			return err
		}
		list := []listedToken{}
		for _, t := range tokens {
			list = append(list, listedToken{
				shownToken{t.Serial, t.Name, t.Role, timeOfMillis(t.UntilMs)}, timeOfMillis(t.UsedMs), t.Address, timeOfMillis(t.RevokedMs), t.RevokedBy,
				t.KeyRemoved,
			})
		}
		return cli.PrintList(out, asJSON, list, "TOKEN\tNAME\tROLE\tVALID UNTIL\tLAST CALL\tFROM\tREVOKED", func(t listedToken) string {
			revoked := formatTime(t.Revoked, time.DateTime)
			if t.RevokedBy != "" {
				revoked += " by " + t.RevokedBy
			}
			if t.KeyRemoved {
				revoked = cmp.Or(revoked, "its key was removed")
			}
			return strings.Join([]string{
				cmp.Or(t.Serial, "(all)"), t.Name, t.Role, formatTime(t.ValidUntil, time.DateTime), formatTime(t.LastCall, time.DateTime), t.From, revoked,
			}, "\t")
		})
	})
	return cli.AddJSONSwitch(cmd, &asJSON)
}

// timeOfMillis returns the zero time for an event that did not happen.
func timeOfMillis(ms int64) time.Time {
	if ms == 0 {
		return time.Time{}
	}
	return time.UnixMilli(ms).UTC()
}

// formatTime returns nothing for the zero time.
func formatTime(t time.Time, layout string) string {
	if t.IsZero() {
		return ""
	}
	return t.Format(layout)
}
