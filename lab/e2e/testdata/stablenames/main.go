// Command stablenames uses each Go name that docs/reference/guarantees.md calls stable. It submits
// a job and a sweep, and prints the step and the state digest of each job's result.
//
//	stablenames COORDINATOR TOKEN-FILE JOB-FILE
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"path/filepath"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/file"
	"github.com/ringleader-dev/ringleader/cluster"
	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

func main() {
	ctx := context.Background()
	jobFile := os.Args[3]
	dir := filepath.Dir(jobFile)
	cl := must(client.DialWithTokenFile(os.Args[1:2], os.Args[2], client.Options{}))
	defer cl.Close()

	var spec job.Spec = must(job.Parse(must(os.ReadFile(jobFile)), dir))
	spec.What.DataDigest = must(dataset.ReadMeta(ctx, dataset.Dir(spec.What.Data))).Digest
	spec.How.Store = filepath.Join(dir, "client")
	submitted := must(cl.Submit(ctx, &rpcpb.SubmitJobRequest{Spec: must(job.Canonical(spec))}))
	printResult(ctx, cl, submitted.Id, spec.How.Store)

	store := filepath.Join(dir, "submitter")
	submitter := &cluster.Submitter{
		Client: func() (*client.Client, error) { return cl, nil },
		Warn:   os.Stderr,
		Set:    []string{"how.store=" + store},
	}
	sent := must(submitter.Submit(ctx, jobFile, "single"))
	check(submitter.AwaitOpening(ctx, sent))
	printResult(ctx, cl, sent.Id, store)

	submitter.Set = []string{"how.store=" + filepath.Join(dir, "sweep", "{id}")}
	sweep := must(submitter.PlanSweep(ctx, jobFile, "sweep", []string{"how.priority=1,2"}))
	check(submitter.SendSweep(ctx, sweep, io.Discard))
	for _, j := range sweep {
		printResult(ctx, cl, j.Sent.Id, filepath.Join(dir, "sweep", j.Sent.Id))
	}
}

func printResult(ctx context.Context, cl *client.Client, id, dir string) {
	var last *rpcpb.JobInfo
	check(cl.Watch(ctx, id, func(j *rpcpb.JobInfo) error { last = j; return nil }))
	if last.State != rpcpb.JobState_JOB_STATE_SUCCEEDED {
		log.Fatalf("job %s: %v: %s", id, last.State, last.Reason)
	}
	store := must(file.Open(dir))
	defer store.Close()
	state, _, _, err := checkpoints.LoadNewest(ctx, store, "")
	check(err)
	if p := state.Params[0]; p.Name == "" || len(p.Shape) == 0 {
		log.Fatalf("job %s: the parameter %q has the shape %v", id, p.Name, p.Shape)
	}
	fmt.Printf("step %d, state %s\n", state.Step, state.Digest())
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
