package main

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/app/cli"
	"github.com/ringleader-dev/ringleader/lab/bench"
	"github.com/ringleader-dev/ringleader/worker/device/devices"
)

func benchServe() *cobra.Command {
	o := bench.ServeOptions{Opener: opener}
	cmd := &cobra.Command{
		Use:   "serve",
		Short: "Send requests to a running server, and time the answers",
		Long: `
The command sends a request for each user of the data set in turn. Latency is measured
from when a request is due, even if the clients are still waiting for earlier answers.`,
		Example: "  ringleader bench serve --data demo-run/data --rate 50,100,200,0",
	}
	f := cmd.Flags()
	f.StringVar(&o.URL, "url", "http://127.0.0.1:7700", "URL: ringleader serve, or another server that answers the same requests")
	f.StringVar(&o.Data, "data", "", "URL: data set of the server (required)")
	f.IntVar(&o.Candidates, "candidates", 0, "N: items that each request names, for a server that has only a ranker (default: none)")
	f.IntSliceVar(&o.Rates, "rate", []int{100, 0}, "N,...: requests a second; 0: each client sends a request after each answer")
	f.IntVar(&o.Clients, "clients", 32, "N: largest number of requests at the same time")
	f.DurationVar(&o.Time, "time", 10*time.Second, "DURATION: length of each load")
	return cli.ReportCommand(cmd, &o, bench.MeasureServer)
}

func benchPlacements() *cobra.Command {
	o := bench.PlacementOptions{Opener: opener}
	cmd := &cobra.Command{
		Use:   "placements",
		Short: "Compare servers that share the model between a CPU and a GPU",
		Long: `
The rows a to e are those of table 1 of "Rethinking Personalized Ranking at
Pinterest". Each row is a new server that gets the same requests. Without a GPU,
only row a is measured, where the CPU computes everything.

With --ranker, the rows are the ranker's, as in the paper, and RUN is optional.
The report compares their times with the same ranker without a tower on the CPU.
For the rows b to e, it also counts a request's launches and copies to the GPU,
and shows how far the probabilities are from those of row a. The requests have
no own features, so the server fills them in.`,
		Example: "  ringleader bench placements --checkpoint run --data shop --device cuda:0 --actions 16,256\n" +
			"  ringleader bench placements --ranker ranker --data shop --actions 100 --candidates 200",
	}
	cli.AddArgumentFlag(cmd, &o.Checkpoint, "["+cli.RunValue+"]", "checkpoint")
	f := cmd.Flags()
	f.StringVar(&o.Data, "data", "", "URL: data set (required)")
	f.StringVar(&o.Ranker, "ranker", "", cli.RunValue+": ranker whose placements are compared")
	f.BoolVar(&o.CountOnly, "count-only", false, "with --ranker: do not time the GPU, for example if it is emulated")
	f.StringVar(&o.Device, "device", "cpu", "DEVICE: "+devices.DeviceNames)
	f.IntSliceVar(&o.Actions, "actions", []int{16, 100}, "N,...: actions of the user in a request")
	f.IntSliceVar(&o.Candidates, "candidates", []int{10, 1000}, "N,...: items that a request ranks")
	f.IntVar(&o.Rate, "rate", 100, "N: requests a second")
	f.DurationVar(&o.Time, "time", 10*time.Second, "DURATION: length of each measurement")
	return cli.ReportCommand(cmd, &o, bench.MeasurePlacements)
}
