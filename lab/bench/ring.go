package bench

import (
	"context"
	"errors"
	"fmt"

	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/internal/stats"
)

// memberPlan is the first message to a member. The second is a list of all members' addresses.
type memberPlan struct {
	Rank, Size int
	MiB        []int
	Codecs     []string
	Path       string
	Rounds     int
	Key        string
	Remote     bool // the members are in network namespaces of their own
	InStreams  bool // all frames are messages of gRPC
}

// memberHello is the first message of a member.
type memberHello struct{ Address string }

// memberRow is a member's message after each size and codec.
type memberRow struct {
	Path         string
	Seconds, CPU []float64 // by round
	Error        float64   // AllreduceRow.Error
}

// measureRing measures all sizes and codecs in a ring of n members.
func (o *AllreduceOptions) measureRing(ctx context.Context, n int) (rows []AllreduceRow, err error) {
	var members []*childProcess
	defer func() {
		for _, m := range members {
			err = errors.Join(err, m.close())
		}
	}()
	key := string(identity.NewClusterKey())
	addresses := make([]string, n)
	for rank := range n {
		command := o.Member
		if len(o.Namespaces) > 0 {
			command = append([]string{"ip", "netns", "exec", o.Namespaces[rank]}, command...)
		}
		m, err := startChild(ctx, command)
		if err != nil {
			return nil, err
		}
		members = append(members, m)
		plan := memberPlan{Rank: rank, Size: n, MiB: o.MiB, Codecs: o.Codecs, Path: o.Path, Rounds: o.Rounds, Key: key, Remote: len(o.Namespaces) > 0}
		plan.InStreams = o.RingTransport == client.RingGRPC || o.Path == pathStream
		var hello memberHello
		if err := errors.Join(m.in.Encode(plan), m.out.Decode(&hello)); err != nil {
			return nil, fmt.Errorf("start member %d: %w", rank, err)
		}
		addresses[rank] = hello.Address
	}
	for rank, m := range members {
		if err := m.in.Encode(addresses); err != nil {
			return nil, fmt.Errorf("send addresses to member %d: %w", rank, err)
		}
	}
	for _, mib := range o.MiB {
		for _, codec := range o.Codecs {
			row := AllreduceRow{Workers: n, MiB: mib, Codec: codec, Rounds: o.Rounds}
			if err := row.collectResults(members); err != nil {
				return nil, fmt.Errorf("%d MiB, %s: %w", mib, codec, err)
			}
			rows = append(rows, row)
		}
	}
	return rows, nil
}

// collectResults reads the members' results. A round takes as long as its slowest member.
func (r *AllreduceRow) collectResults(members []*childProcess) error {
	wall, cpu := make([]float64, r.Rounds), make([]float64, r.Rounds)
	for rank, m := range members {
		var got memberRow
		if err := m.out.Decode(&got); err != nil {
			return fmt.Errorf("member %d: %w", rank, err)
		}
		if len(got.Seconds) != r.Rounds || len(got.CPU) != r.Rounds {
			return fmt.Errorf("member %d: %d rounds, want %d", rank, len(got.Seconds), r.Rounds)
		}
		for i := range wall {
			wall[i], cpu[i] = max(wall[i], got.Seconds[i]), cpu[i]+got.CPU[i]
		}
		r.Path, r.Error = got.Path, max(r.Error, got.Error)
	}
	r.Summary, r.CPU = summarize(wall), stats.Median(cpu)
	r.PerCPU = 1e9 * r.CPU / float64(r.MiB<<18)
	return nil
}
