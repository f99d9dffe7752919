package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"os"
	"os/exec"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/ringleader-dev/ringleader/app/gateway"
	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/loopback"
	"github.com/ringleader-dev/ringleader/internal/weblisten"
)

func newDashboard() *cobra.Command {
	var cluster clusterFlags
	var listen string
	cmd := &cobra.Command{
		Use: "dashboard", Short: "See and control jobs in a browser, or over HTTP",
		Long: `
The server runs on this machine, with your token's permissions. The link contains a key,
so other users of this machine cannot use the server. Programs send the key too:

  curl -H "Authorization: Bearer KEY" http://127.0.0.1:PORT/v1/jobs

The server ends with the command. For a whole team, see coordinator --http.`,
		Example: "  ringleader dashboard\n  ringleader dashboard --coordinators 10.0.0.1:7600 --listen 127.0.0.1:7680",
		RunE: func(cmd *cobra.Command, _ []string) error {
			who, err := cluster.openPerson()
			if err != nil {
				return err
			}
			if err := client.CheckAddresses(cluster.coordinators); err != nil {
				return exitcode.With(exitcode.Usage, fmt.Errorf("--coordinators: %w", err))
			}
			host, _, err := net.SplitHostPort(listen)
			if err != nil || !loopback.IsHost(host) {
				return exitcode.With(exitcode.Usage, fmt.Errorf("--listen %q: want HOST:PORT of the loopback, such as 127.0.0.1:7680; for other machines, see coordinator --http", listen))
			}
			l, url, err := weblisten.Listen("--listen", listen, nil)
			if err != nil {
				return err
			}
			stores := cluster.connect()
			defer stores.close()
			c := gateway.Config{
				Coordinators: cluster.coordinators, Person: who, Key: rand.Text(),
				ReadThinnedCurves: stores.readCurves, OpenStore: stores.openStore, HasRunFrom: opener.HasRunFrom,
			}
			link := url + "login?key=" + c.Key
			fmt.Fprintf(cmd.OutOrStdout(), "Open %s in a browser. Ctrl-C ends the server.\n", link)
			openBrowser(cmd.Context(), link)
			return gateway.New(c).Serve(cmd.Context(), l)
		},
	}
	cluster.registerFlags(cmd)
	cmd.Flags().StringVar(&listen, "listen", "127.0.0.1:0", "HOST:PORT: address of the server, on this machine; port 0 is a free one")
	return cmd
}

// openBrowser opens a link on a desktop. Elsewhere the person has the printed link.
func openBrowser(ctx context.Context, link string) {
	if !term.IsTerminal(int(os.Stdout.Fd())) || os.Getenv("DISPLAY")+os.Getenv("WAYLAND_DISPLAY") == "" {
		return
	}
	if cmd := exec.CommandContext(ctx, "xdg-open", link); cmd.Start() == nil {
		go func() { _ = cmd.Wait() }()
	}
}
