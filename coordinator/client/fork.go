package client

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// forksVersion is the first version of the log in which unpinned jobs may be forks.
const forksVersion = 2

// CheckForks returns an error if the leader would ignore SubmitJobRequest.fork.
func (c *Client) CheckForks(ctx context.Context) error {
	cluster, err := c.Cluster(ctx)
	if err != nil || cluster.LogVersion >= forksVersion {
		return err
	}
	text := "coordinator " + cluster.LeaderAddress + " is of an earlier version, which cannot have a worker open a fork"
	return &answerError{status.New(codes.FailedPrecondition, text), text}
}
