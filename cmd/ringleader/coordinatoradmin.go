package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/app/cli"
	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/internal/printable"
)

func coordinatorList() *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use: "list", Short: "List the coordinators of a cluster and their roles",
		Long: `
The command asks each coordinator, so it also works without a leader. In that case
the exit code is 4.

STATE is leads, follows, listens (a follower without a vote yet), waits (not yet
a member), away (a member that does not answer) or unknown (an address of
--coordinators that is not a member's). A coordinator whose cluster a restore has
replaced is unknown too, and a warning says what to do with it.

A warning names each coordinator whose --stores, --ring-encryption, --ring-transport,
--keep-ended or --raft-heartbeat differs from the leader's, and each one that the leader
does not count as a member. Administrators also get a warning for each job that a
restore has forgotten, with the command that continues it.`,
		Example: "  ringleader coordinator list",
	}
	cli.AddJSONSwitch(cmd, &asJSON)
	return clusterCommand(cmd, nil, func(ctx context.Context, cl *client.Client, _ []string, out io.Writer) error {
		list, err := api.ListCoordinators(ctx, cl)
		if err != nil {
			return err
		}
		head, expires := "ADDRESS\tSTATE\tINDEX\tID", slices.ContainsFunc(list, func(c api.Coordinator) bool { return c.KeepEndedSeconds > 0 })
		if expires {
			head += "\tKEEP-ENDED"
		}
		err = cli.PrintList(out, asJSON, list, head, func(c api.Coordinator) string {
			row := fmt.Sprintf("%s\t%s\t%d\t%s", c.Address, c.State, c.Index, cmp.Or(c.ID, c.Error))
			if expires {
				row += "\t" + formatKeepEnded(c.KeepEndedSeconds)
			}
			return row
		})
		for _, c := range list {
			warnOfCoordinator(c)
		}
		if err == nil && !slices.ContainsFunc(list, func(c api.Coordinator) bool { return c.State == "leads" }) {
			err = explainNoLeader(list)
		}
		return err
	})
}

// warnOfCoordinator prints what the table has no column for.
func warnOfCoordinator(c api.Coordinator) {
	warn := func(text string) {
		if text != "" {
			fmt.Fprintf(stderr, "ringleader: warning: coordinator %s: %s\n", c.Address, printable.Escape(text))
		}
	}
	if c.OtherCluster {
		warn(c.Error)
	}
	warn(c.NotMember)
	warn(c.Differences)
	if c.Forgotten != nil {
		for _, j := range c.Forgotten.Jobs {
			warn(j.Warning)
		}
	}
}

// explainNoLeader says why none of the coordinators leads, and what to do.
func explainNoLeader(list []api.Coordinator) error {
	const remedy = `stop all coordinators, run "ringleader coordinator backup --data-dir" on a survivor, and then "ringleader coordinator restore"`
	var lost []string
	others := 0
	for _, c := range list {
		if c.LostLog {
			lost = append(lost, c.Address)
		} else if c.State == "follows" || c.State == "away" {
			others++
		}
	}
	if len(lost) > 0 && len(lost) >= others {
		return fmt.Errorf("no coordinator leads, and no majority is left: the --data-dir of %s has lost its log; bring the directories back, or %s",
			strings.Join(lost, " and "), remedy)
	}
	return errors.New("no coordinator leads; a majority of the coordinators must run and reach each other. If a majority is lost for good, " + remedy)
}

func coordinatorRemove() *cobra.Command {
	return clusterCommand(&cobra.Command{
		Use: "remove ADDRESS", Short: "Remove a stopped coordinator from its cluster permanently",
		Long: `
A stopped coordinator still counts in every majority until it is removed. If a new
member is waiting to take over its vote, the command waits up to 30 s for that.

Do not remove a coordinator that will restart at its old address. It becomes a
member again automatically, even if its disk was lost.`,
		Example: "  ringleader coordinator remove 127.0.0.1:7602",
	}, nil, func(ctx context.Context, cl *client.Client, args []string, out io.Writer) error {
		err := cl.RemoveCoordinator(ctx, args[0])
		if err == nil {
			fmt.Fprintf(out, "%s is removed\n", args[0])
			awaitVotes(ctx, cl)
		}
		return err
	})
}
