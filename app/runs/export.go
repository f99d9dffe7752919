package runs

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"

	"github.com/ringleader-dev/ringleader/app/runs/mlflow"
)

// ForMLflow returns the run as package mlflow exports it, with at most the given number of points
// of each curve. Two exports of the same store and job are one run there.
func (s *Summary) ForMLflow(experiment string, points int) mlflow.Run {
	sum := sha256.Sum256([]byte(s.Store + " " + s.JobDigest))
	r := mlflow.Run{
		Experiment: experiment, Name: s.Name, ID: hex.EncodeToString(sum[:8]),
		Parameters: map[string]string{}, Tags: map[string]string{"ringleader.store": s.Store},
	}
	for name, digest := range map[string]string{"ringleader.job_digest": s.JobDigest, "ringleader.state_digest": s.StateDigest} {
		if digest != "" {
			r.Tags[name] = digest
		}
	}
	for name, v := range s.What {
		r.Parameters[name] = fmt.Sprint(v)
	}
	for _, c := range s.Curves {
		r.Curves = append(r.Curves, c.Reduce(points))
	}
	return r
}
