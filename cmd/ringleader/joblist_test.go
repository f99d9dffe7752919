package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringleader-dev/ringleader/coordinator"
	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

func TestSearchNamesTheArchive(t *testing.T) {
	slowtest.Mark(t)
	token, cfg := tokenFile(t), coordinator.DefaultConfig()
	keys, err := identity.Open(token, newDaemonLog())
	noError(t, err)
	cfg.Bind, cfg.Dir, cfg.Keys = "127.0.0.1:0", t.TempDir(), keys
	node, err := coordinator.Start(cfg)
	noError(t, err)
	defer node.Close()
	who, err := keys.Person("ada")
	noError(t, err)
	cl, err := client.Dial([]string{node.Addr()}, who, client.Options{})
	noError(t, err)
	defer cl.Close()
	spec, err := job.Parse([]byte("{what: {data: /data, steps: 1}, how: {store: '/runs/{id}'}}"), "")
	noError(t, err)
	text, err := job.Canonical(spec)
	noError(t, err)
	endJob := func(key string) error {
		j, err := cl.Submit(t.Context(), &rpcpb.SubmitJobRequest{Spec: text, Key: key, Unpinned: true})
		if err == nil {
			_, err = cl.Control(t.Context(), j.Id, rpcpb.JobAction_JOB_ACTION_CANCEL)
		}
		return err
	}
	noError(t, endJob("oldest"))
	var later errgroup.Group
	later.SetLimit(32)
	for i := range state.MaxEndedJobs {
		later.Go(func() error { return endJob(fmt.Sprint("later-", i)) })
	}
	noError(t, later.Wait())
	for range time.Tick(50 * time.Millisecond) {
		j, err := cl.Get(t.Context(), "oldest")
		if noError(t, err); j.Archived {
			break
		}
	}
	for args, want := range map[string]bool{
		"--search oldest": true, "--name " + spec.Name: true,
		"--search oldest --archived": false, "--search oldest --state running": false, "--search later-7": false,
	} {
		out, err := command(t, strings.Fields("job list --coordinators "+node.Addr()+" --token-file "+token+" "+args)...)
		if noError(t, err); strings.Contains(out, "--archived lists them") != want {
			t.Errorf("%s: the note is not %v in %.300q", args, want, out)
		}
	}
	// checkpoint prune must learn of an archived job's failure too.
	all, err := listWithArchived(t.Context(), cl)
	if noError(t, err); len(all) != state.MaxEndedJobs+1 {
		t.Errorf("%d jobs with the archived one; expected %d", len(all), state.MaxEndedJobs+1)
	}
}
