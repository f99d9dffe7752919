package worker

import (
	"errors"

	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// readSecrets returns the secrets that the leader has sent with a job. If one is missing, this
// worker cannot open the job. The job itself goes on: other workers may have opened it before.
func readSecrets(spec job.Spec, sent *rpcpb.JobSecrets) (job.Secrets, error) {
	if sent.GetError() != "" {
		return job.Secrets{}, errors.New(sent.Error)
	}
	return job.SelectSecrets(spec.How.Secrets, sent.GetValues())
}
