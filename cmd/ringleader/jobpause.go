package main

import (
	"cmp"
	"context"
	"errors"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

func jobPause() *cobra.Command {
	var wait bool
	cmd := jobControl("pause", "Store a checkpoint of a job, and free its workers",
		func(cl *client.Client, ctx context.Context, id string) (*rpcpb.JobInfo, error) {
			j, err := cl.Control(ctx, id, rpcpb.JobAction_JOB_ACTION_PAUSE)
			if err != nil || !wait {
				return j, err
			}
			return awaitPause(ctx, cl, j.Id)
		})
	cmd.Flags().BoolVar(&wait, "wait", false, "wait until the checkpoint is stored, so that a job that resumes this one loses no step")
	return cmd
}

// awaitPause waits until a job is paused, or has succeeded in the meantime.
func awaitPause(ctx context.Context, cl *client.Client, id string) (j *rpcpb.JobInfo, err error) {
	stored := errors.New("the last step is stored")
	err = cl.Watch(ctx, id, func(now *rpcpb.JobInfo) error {
		if j = now; j.State == rpcpb.JobState_JOB_STATE_PAUSED || j.State == rpcpb.JobState_JOB_STATE_SUCCEEDED {
			return stored
		}
		return nil
	})
	if errors.Is(err, stored) {
		return j, nil
	}
	return j, cmp.Or(err, status.Errorf(codes.FailedPrecondition, "pause job %s: it is %s: %s", id, api.StateName(j.GetState()), j.GetReason()))
}
