package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"text/tabwriter"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/checkpoints/s3/minio"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
)

// CheckpointOptions are the flags of ringleader bench checkpoint.
type CheckpointOptions struct {
	MiB     int    // size of the state
	Trials  int    // repetitions of each measurement
	Store   string // URL; empty: a MinIO server is started
	MinIO   string // path of the server's program
	Program string
	Opener  open.Opener
}

func (o *CheckpointOptions) checkOptions() error {
	err := cmp.Or(checkRange("--mib", o.MiB, 16, 1<<16), checkRange("--trials", o.Trials, 1, 1<<10))
	if err == nil && o.Store == "" && o.MinIO == "" {
		return errors.New("--store and --minio are empty; " +
			"want the URL of a store, or the path of a MinIO server (scripts/minio.sh makes one)")
	}
	return err
}

// CheckpointReport has the measured cost of checkpoints, in seconds.
type CheckpointReport struct {
	StateMiB   float64 `json:"state_mib"`
	Parameters int     `json:"parameters"`
	Store      string  `json:"store"`
	Trials     int     `json:"trials"`
	Processor  string  `json:"cpu"`
	Program    string  `json:"program"`

	First  float64 `json:"first_stall_s"` // Stall of the first checkpoint, which allocates memory
	Stall  Summary `json:"stall"`         // pause of training: the copy of the state
	Copy   Summary `json:"copy"`          // plain copy of as many bytes
	Upload Summary `json:"upload"`        // hashes, all files, the manifest
	// the same files by the S3 client library alone; zero for other stores
	Plain  Summary `json:"plain"`
	Verify Summary `json:"verify"` // reading and checking all files

	StallPerCopy float64 `json:"stall_per_copy"`
	UploadMiBps  float64 `json:"upload_mib_per_s"`
	PlainMiBps   float64 `json:"plain_mib_per_s"`
	UploadShare  float64 `json:"upload_per_plain"` // UploadMiBps/PlainMiBps
}

// Print writes the report as text.
func (r *CheckpointReport) Print(to io.Writer) error {
	w := tabwriter.NewWriter(to, 0, 4, 2, ' ', 0)
	fmt.Fprintf(w, "state\t%.0f MiB: %d parameters and their moments\n", r.StateMiB, r.Parameters)
	fmt.Fprintf(w, "machine\t%s\n", r.Processor)
	fmt.Fprintf(w, "store\t%s\n", r.Store)
	fmt.Fprintf(w, "training pauses\t%s, the first time %.4f s\n", r.Stall.formatSeconds(), r.First)
	fmt.Fprintf(w, "plain copy in memory\t%s: the pause takes %.2f times as long\n",
		r.Copy.formatSeconds(), r.StallPerCopy)
	fmt.Fprintf(w, "upload\t%s: %.0f MiB/s\n", r.Upload.formatSeconds(), r.UploadMiBps)
	if r.PlainMiBps > 0 {
		fmt.Fprintf(w, "S3 client library alone\t%s: %.0f MiB/s; the upload has %.2f times its speed\n",
			r.Plain.formatSeconds(), r.PlainMiBps, r.UploadShare)
	}
	fmt.Fprintf(w, "reading back\t%s\n", r.Verify.formatSeconds())
	return w.Flush()
}

// MeasureCheckpoints times the copy that training waits for, the upload, and the reading of
// checkpoints.
func MeasureCheckpoints(ctx context.Context, o CheckpointOptions) (_ *CheckpointReport, err error) {
	if err := o.checkOptions(); err != nil {
		return nil, exitcode.With(exitcode.Usage, err)
	}
	if o.Store == "" {
		server, failure := minio.Start(ctx, o.MinIO)
		if failure != nil {
			return nil, exitcode.With(exitcode.Unreachable, failure)
		}
		defer func() { err = errors.Join(err, server.Close()) }()
		if err := server.MakeBucket("bench"); err != nil {
			return nil, err
		}
		o.Opener, o.Store = open.Opener{Stores: open.Stores{Getenv: server.Getenv}}, "s3://bench"
	}
	store, err := o.Opener.Stores.OpenStore(ctx, o.Store)
	if err != nil {
		return nil, err
	}
	defer store.Close()
	r := &CheckpointReport{Store: store.URL(), Trials: o.Trials, Processor: processorName(), Program: o.Program}
	state, err := o.measureStall(r)
	if err != nil {
		return nil, err
	}
	return r, o.measureStore(ctx, r, store, state)
}
