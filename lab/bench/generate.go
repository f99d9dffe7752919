package bench

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/ringleader-dev/ringleader/dataset/synth"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
)

const generatedTopics = 16

// GenerateOptions are the flags of ringleader bench generate.
type GenerateOptions struct {
	Out      string // folder for the data set
	Users    int
	Items    int
	Actions  int // of a user, on average
	Days     int
	Dim      int // of the item vectors
	Requests int // ranking requests of a user
}

// GenerateReport describes a generated data set.
type GenerateReport struct {
	Digest string `json:"digest"`
	Bytes  int64  `json:"bytes"`
}

// Print writes the report for people.
func (r *GenerateReport) Print(to io.Writer) error {
	_, err := fmt.Fprintf(to, "data set of %.1f MiB, digest %s\n", toMiB(r.Bytes), r.Digest)
	return err
}

// GenerateData writes a synthetic data set. It needs no importer, which the lean build lacks.
func GenerateData(_ context.Context, o GenerateOptions) (*GenerateReport, error) {
	err := errors.Join(
		checkRange("--users", o.Users, 1, 1<<24),
		checkRange("--items", o.Items, generatedTopics, 1<<24),
		checkRange("--actions", o.Actions, 2, 1<<16),
		checkRange("--days", o.Days, 28, 3650),
		checkRange("--dim", o.Dim, generatedTopics, 4096),
		checkRange("--requests", o.Requests, 0, 1<<16),
	)
	if err != nil {
		return nil, exitcode.With(exitcode.Usage, err)
	}
	meta, err := synth.Write(o.Out, synth.Options{
		Users: o.Users, Items: o.Items, Actions: o.Actions, Days: float64(o.Days), Dim: o.Dim, Requests: o.Requests,
		Topics: generatedTopics, Holdout: -1, Plain: true, Seed: 1,
	})
	if err != nil {
		return nil, err
	}
	return &GenerateReport{Digest: meta.Digest, Bytes: sumFileSizes(&meta)}, nil
}
