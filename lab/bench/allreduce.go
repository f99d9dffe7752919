package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"text/tabwriter"
	"time"

	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
)

// AllreduceOptions are the flags of ringleader bench allreduce.
type AllreduceOptions struct {
	Workers []int // sizes of rings
	MiB     []int // sizes of vectors of float32
	Codecs  []string
	Path    string // one of RingPaths
	Rounds  int    // measured sums, after one to warm up
	Program string

	// Member is the command that starts a member's process, which calls RunMember.
	Member []string
	// Namespaces has a network namespace for each member, so that no memory is shared; empty: all
	// members are in this one.
	Namespaces []string
	// RingTransport is the coordinators' flag that the members follow; empty: the default.
	RingTransport string
}

// Transports of a ring's payloads.
const (
	pathAuto   = "auto"   // the choice of workers on one machine
	pathMemory = "memory" // shared memory beside Unix sockets
	pathUnix   = "unix"
	pathTCP    = "tcp"    // as between machines
	pathClear  = "plain"  // as between machines of a cluster with --ring-encryption off
	pathStream = "stream" // TCP in messages of gRPC, as between machines with --ring-transport grpc
)

// RingPaths returns the transports that MeasureAllreduce knows.
func RingPaths() []string {
	return []string{pathAuto, pathMemory, pathUnix, pathTCP, pathClear, pathStream}
}

func (o *AllreduceOptions) checkOptions() error {
	errs := []error{checkChoice("--path", o.Path, RingPaths())}
	errs = append(errs, client.CheckRingTransport(cmp.Or(o.RingTransport, client.RingAuto)))
	if o.RingTransport == client.RingGRPC && (o.Path == pathMemory || o.Path == pathClear) {
		errs = append(errs, fmt.Errorf("--path %s with --ring-transport grpc: allowed: auto, unix, tcp, stream", o.Path))
	}
	for _, n := range o.Workers {
		if n < 1 || n > 64 {
			errs = append(errs, fmt.Errorf("--workers %d: allowed: 1 to 64", n))
		}
		if have := len(o.Namespaces); have > 0 && n > have {
			errs = append(errs, fmt.Errorf("--workers %d: --namespaces names %d; want one for each worker", n, have))
		}
	}
	for _, m := range o.MiB {
		if m < 1 || m > 4096 {
			errs = append(errs, fmt.Errorf("--mib %d: allowed: 1 to 4096", m))
		}
	}
	for _, c := range o.Codecs {
		errs = append(errs, checkChoice("--codec", c, CodecNames()))
	}
	if o.Rounds < 1 || o.Rounds > 1<<16 {
		errs = append(errs, fmt.Errorf("--rounds %d: allowed: 1 to 65536", o.Rounds))
	}
	return errors.Join(errs...)
}

// AllreduceReport has the measured times of sums.
type AllreduceReport struct {
	Processor string         `json:"cpu"`
	Program   string         `json:"program"`
	Chunk     int            `json:"chunk_bytes"`
	Rows      []AllreduceRow `json:"rows"`
}

// AllreduceRow is the result for one size of the ring, one size of the vector and one codec.
type AllreduceRow struct {
	Workers int    `json:"workers"`
	MiB     int    `json:"mib"` // of float32
	Codec   string `json:"codec"`
	Path    string `json:"path"` // memory, unix, tcp or stream; none in a ring of one
	Rounds  int    `json:"rounds"`
	Summary
	CPU    float64 `json:"cpu_s"`              // of all members, median
	PerCPU float64 `json:"cpu_ns_per_element"` // CPU by element
	Error  float64 `json:"max_error"`          // largest difference of an element from the true sum
}

// MeasureAllreduce times sums of vectors over processes on this machine.
func MeasureAllreduce(ctx context.Context, o AllreduceOptions) (*AllreduceReport, error) {
	if err := o.checkOptions(); err != nil {
		return nil, exitcode.With(exitcode.Usage, err)
	}
	r := &AllreduceReport{Processor: processorName(), Program: o.Program, Chunk: allreduce.DefaultConfig().ChunkBytes}
	for _, n := range o.Workers {
		rows, err := o.measureRing(ctx, n)
		if err != nil {
			return nil, fmt.Errorf("ring of %d: %w", n, err)
		}
		r.Rows = append(r.Rows, rows...)
	}
	return r, nil
}

// Print writes the report as a table.
func (r *AllreduceReport) Print(to io.Writer) error {
	w := tabwriter.NewWriter(to, 0, 4, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintf(w, "workers\tMiB\tcodec\tpath\tmedian\tmin\tmax\tCPU s\tCPU ns/element\tmax error\t\n")
	for _, x := range r.Rows {
		d := func(s float64) time.Duration { return time.Duration(s * 1e9).Round(10 * time.Microsecond) }
		fmt.Fprintf(w, "%d\t%d\t%s\t%s\t%s\t%s\t%s\t%.3f\t%.3f\t%.3g\t\n", x.Workers, x.MiB, x.Codec, x.Path, d(x.Median), d(x.Min), d(x.Max), x.CPU, x.PerCPU, x.Error)
	}
	return w.Flush()
}
