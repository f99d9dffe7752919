package client

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// uploadAttempts is how often StoreProject begins an upload. Each attempt looks for the leader.
const uploadAttempts = 3

// StoreProject stores the files of a program below the coordinators' --stores, and returns the
// value of what.program.archive. digest is that of rpcpb.FindProjectRequest. pack returns the files
// as a zip file; it is called only if they are not stored yet.
func (c *Client) StoreProject(ctx context.Context, digest string, pack func() ([]byte, error)) (url string, err error) {
	for range uploadAttempts {
		var leader string
		if leader, err = c.reachLeader(ctx); err != nil {
			break
		}
		if url, err = c.storeProjectAt(ctx, leader, digest, pack); status.Code(err) != codes.Unavailable {
			break
		}
	}
	if err != nil {
		return "", fmt.Errorf("upload the project: %w", explainError(err))
	}
	return url, nil
}

func (c *Client) storeProjectAt(ctx context.Context, addr, digest string, pack func() ([]byte, error)) (string, error) {
	conn, err := c.connectionTo(addr)
	if err != nil {
		return "", err
	}
	service := rpcpb.NewProjectServiceClient(conn)
	limited, cancel := context.WithTimeout(ctx, c.o.Timeout)
	defer cancel()
	found, err := service.FindProject(limited, &rpcpb.FindProjectRequest{Digest: digest})
	if err != nil || found.Stored {
		return found.GetUrl(), err
	}
	packed, err := pack()
	if err != nil {
		return "", err
	}
	stream, err := service.StoreProject(ctx)
	if err != nil {
		return "", err
	}
	for part := range slices.Chunk(packed, 1<<20) {
		if stream.Send(&rpcpb.StoreProjectRequest{Digest: digest, Data: part}) != nil {
			break // the answer has the cause
		}
	}
	_, err = stream.CloseAndRecv()
	return found.Url, err
}

// ReadProject writes the zip file at a job's what.program.archive. The coordinators read it for the
// person who has uploaded it, and for administrators.
func (c *Client) ReadProject(ctx context.Context, url string, to io.Writer) error {
	leader, err := c.reachLeader(ctx)
	if err != nil {
		return err
	}
	conn, err := c.connectionTo(leader)
	if err != nil {
		return err
	}
	ctx, silence, stop := boundSilence(ctx, storeSilence)
	defer stop()
	stream, err := rpcpb.NewProjectDownloadServiceClient(conn).ReadProject(ctx, &rpcpb.ReadProjectRequest{Url: url})
	for err == nil {
		var part *rpcpb.ReadProjectResponse
		silence.Reset(storeSilence)
		if part, err = stream.Recv(); err == nil {
			silence.Stop() // the writer may be slow
			_, err = to.Write(part.Data)
		}
	}
	if err == io.EOF {
		return nil
	}
	return fmt.Errorf("download the project: %w", cmp.Or(context.Cause(ctx), explainError(err)))
}
