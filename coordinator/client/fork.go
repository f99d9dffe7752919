package client

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ringleader-dev/ringleader/internal/release"
)

// CheckForks returns an error if the leader would ignore SubmitJobRequest.fork.
func (c *Client) CheckForks(ctx context.Context) error {
	cluster, err := c.Cluster(ctx)
	if err != nil || cluster.LogVersion >= release.UnpinnedForks.LogVersion() {
		return err
	}
	text := "coordinator " + cluster.LeaderAddress + " is of an earlier version, which cannot have a worker open a fork"
	return &answerError{status.New(codes.FailedPrecondition, text), text}
}
