// Package jobinit writes the job files that "ringleader job init" prints for the built-in
// recommender: for the model of embeddings or for a ranker, with sizes that suit a data set.
package jobinit

import (
	"fmt"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/recspec"
)

// Template returns the job file of the model of embeddings for a kind of device, cpu or cuda.
func Template(device string) (text []byte, ok bool) {
	text, ok = map[string][]byte{"cpu": job.Template(), "cuda": cudaJobText}[device]
	return text, ok
}

// Options describe the job that ForData writes.
type Options struct {
	Data   string // URL of the data set
	Task   string // what.task
	Device string // as for Template
	Full   bool   // keeps the comments
}

// ForData returns a job file for the data set that meta describes. Its errors have exit codes.
func ForData(o Options, meta dataset.Meta) (text []byte, err error) {
	text, ok := Template(o.Device)
	if !ok {
		return nil, exitcode.With(exitcode.Usage, fmt.Errorf("no job file for the device %q", o.Device))
	}
	if o.Task == recspec.TaskRank {
		text, err = formatRankerJob(o.Data, o.Device, meta.Ranking)
		err = exitcode.With(exitcode.Input, err)
	} else {
		text, err = fitJobToData(text, o.Data, meta.TrainableUsers)
	}
	if err != nil {
		return nil, err
	}
	if !o.Full {
		text = dropComments(text)
	}
	return text, nil
}
