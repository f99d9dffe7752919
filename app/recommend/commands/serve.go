package commands

import (
	"fmt"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/app/cli"
	"github.com/ringleader-dev/ringleader/app/recommend"
	"github.com/ringleader-dev/ringleader/recommender/serving/server"
)

func newServe(env cli.Env) *cobra.Command {
	var o recommend.ServeOptions
	cmd := &cobra.Command{
		Use:   "serve",
		Short: "Recommend items over HTTP and gRPC, with a page to try the model",
		Long: `
With the model of RUN, the server embeds a user's actions when a request comes in, and ranks all items. It
reads the past of users from --data. A request can add newer actions, and the server
remembers those that are posted to /v1/actions.

With --ranker, a ranking model sorts the items that the first model finds, or the
candidates of the request. Without RUN, each request must have candidates.

When a store has a newer result, the server switches to it. With RUN/step-last, it
switches to each new checkpoint. --data, RUN and --ranker may be symbolic links, or
files with a path or URL: when they change, the server switches data and models
together. No request is lost.

With --served, the server logs its answers and the posted actions, from which "data add"
makes a ranker's training data. With --experiment, each user gets the ranker of one --arm,
and "ringleader experiment" compares the arms. --arms reads the arms from a file
instead, and follows its changes. With --served, the server needs no model: it then
returns and logs the candidates in their order.

Other machines can reach the server only with --tls-cert, --tls-key and
--password-file.`,
		Example: "  ringleader serve demo-run/faulted --data demo-run/data\n" +
			`  curl -d '{"user": "1", "count": 5, "explain": true}' http://127.0.0.1:7700/v1/recommend` + "\n" +
			"  ringleader serve --ranker ranking-run --data shop   # sorts the candidates of requests\n" +
			"  ringleader serve run --data shop --served pages --experiment march --arm old=a --arm new=b",
		Annotations: map[string]string{cli.FollowsRuns: "yes"},
		RunE: func(cmd *cobra.Command, _ []string) error {
			if o.TowersOnly {
				cli.NoteUnused(cmd, "with --towers-only", "score")
			}
			if o.Ranker == "" && o.ArmsFile == "" && len(o.Arms) == 0 {
				cli.NoteUnused(cmd, "without --ranker", "clock")
			}
			if o.Actions != "" {
				cli.NoteUnused(cmd, "with --actions", "actions-mib")
			}
			_, stopStages := cli.ShowStages(cmd)
			stop := sync.OnceFunc(stopStages)
			defer stop()
			ready := func(url string) {
				stop()
				fmt.Fprintf(cmd.OutOrStdout(), "The server is ready. Open %s in a browser.\n", url)
			}
			return recommend.Serve(cmd.Context(), *env.Opener, o, env.LogFormat.NewDaemonLog(env.Stderr), ready, cmd.ErrOrStderr())
		},
	}
	f := cmd.Flags()
	f.StringVar(&o.Data, "data", "", "URL: data set (required)")
	addRankerFlags(cmd, &o)
	f.StringVar(&o.Served, "served", "", "URL: log the answers and the posted actions as Parquet files in this folder or place on S3, which servers may share")
	f.StringVar(&o.Experiment, "experiment", "", "NAME: assign each user to an --arm, by a hash of the user and this name")
	f.Var(armList{&o.Arms}, "arm", "NAME=RUN: an arm with its ranker, or NAME=none for one without; the first arm is the control (repeatable)")
	f.StringSliceVar(&o.ArmShares, "arm-share", nil, "NAME=PERCENT,...: the share of the users that an arm gets; arms without one divide the rest equally")
	f.StringVar(&o.ArmsFile, "arms", "", "FILE: YAML with the experiment, and each arm's share, ranker, rank_by and explore; read again with --reload")
	f.Float64Var(&o.Explore, "explore", 0, "SHARE: give this share of the places, such as 0.05, to the least-shown items that a request allows")
	f.StringVar(&o.Listen, "listen", "127.0.0.1:7700", "HOST:PORT: address of the server")
	f.StringVar(&o.AsOf, "as-of", "end", "TIME: use actions of --data up to this time: end (of the data set), cut, a date, or a time (UTC, RFC 3339 or unix seconds)")
	addTowersFlag(cmd, &o.TowersOnly)
	addScoreFlag(cmd, &o.Score)
	cli.AddProgramsFlag(cmd, env.Opener)
	f.StringVar(&o.BlockedItems, "blocked-items", "", "FILE: ids of items to leave out of every list, one on each line; read again every second")
	f.StringVar(&o.BlockedUsers, "blocked-users", "", "FILE: ids of users to treat as erased, one on each line; read again every second")
	addClockFlag(cmd, &o.Clock)
	f.StringVar(&o.Actions, "actions", "", "URL: share recent actions with other servers through Redis or Valkey: redis://HOST:PORT/DATABASE, or rediss:// for TLS (default: keep them in memory)")
	f.StringVar(&o.ActionsPassword, "actions-password-file", "", "FILE: the password of --actions")
	f.IntVar(&o.ActionsMiB, "actions-mib", server.DefaultActionsMiB, "N: MiB of memory for recent actions, without --actions; the least recently active users are dropped first")
	f.DurationVar(&o.Reload, "reload", 10*time.Second, "DURATION: look for other data and newer checkpoints this often; 0: never")
	f.IntVar(&o.Queue, "queue", 256, "N: most waiting requests; further ones get status 429, as do those that would miss the deadline")
	f.DurationVar(&o.Deadline, "deadline", time.Second, "DURATION: a request without an answer by then gets status 504")
	f.DurationVar(&o.Drain, "drain", time.Second, "DURATION: after SIGTERM, answer new requests for this long, until clients and load balancers use other servers")
	f.StringVar(&o.Cert, "tls-cert", "", "FILE: certificate of the server, as PEM; a renewed one is used without a restart")
	f.StringVar(&o.Key, "tls-key", "", "FILE: key of the certificate, as PEM")
	f.StringVar(&o.Password, "password-file", "", "FILE: a password that clients must send (HTTP basic authentication)")
	addSearchFlags(cmd, &o)
	addCacheFlag(cmd, env)
	cli.AddDeviceFlags(cmd, &o.Device)
	cli.AddLogFormat(cmd, env.LogFormat)
	cli.AddArgumentFlag(cmd, &o.Checkpoint, "[RUN]", "checkpoint")
	f.StringVar(&o.Placement, "placement", "device", "PART: part of the model and the ranker that the CPU computes beside a GPU: device (nothing), lookup, projection, mixed (all before the transformer)")
	f.IntVar(&o.Device.Lanes, "lanes", 0,
		"N: groups of requests to answer at the same time (default: one for each CPU; 1 on a GPU)")
	return cmd
}
