package main

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/cluster"
	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// submitFlags are the flags of job submit.
type submitFlags struct {
	cluster     clusterFlags
	set, start  []string
	key, resume string
	fork, retry bool
	wait        bool
	waiting     waitFlags
}

func jobSubmit() *cobra.Command {
	var s submitFlags
	cmd := &cobra.Command{
		Use: "submit FILE", Short: "Submit a job, and print its id",
		Long: `
With --key, the command can be repeated: a second job with the same key is not
created, and the id of the first one is printed. If that job has failed or was
cancelled, --retry continues it from its newest checkpoint.`,
		Example: "  ringleader job submit job.yaml --key nightly-2022-09-18 --retry --wait",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := s.checkFlags(); err != nil {
				return exitcode.With(exitcode.Usage, err)
			}
			request, err := s.prepareRequest(cmd.Context(), args[0], cmd.ErrOrStderr())
			if err != nil {
				return err
			}
			return s.cluster.withClient(func(cl *client.Client) error {
				j, err := cl.Submit(cmd.Context(), request)
				if err != nil {
					return exitcode.WithStatus(err)
				}
				if !s.waiting.asJSON {
					fmt.Fprintln(cmd.OutOrStdout(), j.Id)
				}
				if !s.wait {
					return nil
				}
				return s.waiting.waitForJob(cmd, cl, j.Id)
			})
		},
	}
	f := cmd.Flags()
	f.BoolVar(&s.wait, "wait", false, "show the job's progress until the job ends")
	s.waiting.registerFlags(f)
	f.StringVar(&s.key, "key", "", "NAME: unique name of the job, which makes a repeated submission harmless")
	f.BoolVar(&s.retry, "retry", false, "continue the job with this --key if it has failed or was cancelled")
	addSetFlag(cmd, &s.set)
	addStartFlag(cmd, &s.start)
	addResumeFlags(cmd, &s.resume, &s.fork)
	s.cluster.registerFlags(cmd)
	return cmd
}

func (s *submitFlags) checkFlags() error {
	if s.retry && s.key == "" {
		return errors.New("--retry: want the --key of the job")
	}
	if s.waiting != (waitFlags{}) && !s.wait {
		return errors.New("--timeout, --json, --cancel-on-exit: want --wait, too")
	}
	return s.waiting.check()
}

// prepareRequest checks the job, its data, its store and the checkpoint to resume from.
func (s *submitFlags) prepareRequest(ctx context.Context, file string, warn io.Writer) (*rpcpb.SubmitJobRequest, error) {
	spec, m, err := opener.LoadJob(ctx, file, append(s.set, s.start...))
	if err != nil {
		return nil, err
	}
	printNotes(warn, m.Notes())
	if err := spec.NameStore(s.key, job.StoreID); err != nil {
		return nil, exitcode.With(exitcode.Input, fmt.Errorf("job file %s: %w", file, err))
	}
	if spec.What.DataDigest == "" {
		return s.prepareUnpinned(spec)
	}
	resumed, err := opener.FindResume(ctx, spec, s.resume, s.fork, warn)
	if err != nil {
		return nil, err
	}
	if cluster.IsNamed(spec.How.Store) {
		if err := opener.CheckRemoteStore(ctx, spec, warn); err != nil {
			return nil, err
		}
	}
	r, err := cluster.NewSubmission(ctx, opener, spec, resumed)
	if err != nil {
		return nil, err
	}
	r.Key, r.Retry = s.key, s.retry
	return r, nil
}

// prepareUnpinned prepares a job that a worker has to complete, because only machines with a GPU
// can open its program as it will be trained.
func (s *submitFlags) prepareUnpinned(spec job.Spec) (*rpcpb.SubmitJobRequest, error) {
	if s.fork {
		return nil, exitcode.With(exitcode.Usage, errors.New("--fork: this machine has no GPU to open the job's program; submit the job from one that has"))
	}
	canonical, err := job.Canonical(spec)
	if err != nil {
		return nil, err
	}
	return &rpcpb.SubmitJobRequest{Spec: canonical, Unpinned: true, ResumeUrl: s.resume, Key: s.key, Retry: s.retry}, nil
}
