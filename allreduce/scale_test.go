package allreduce

import (
	"context"
	"flag"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/internal/testkit/faketime"
)

// network is the speed of the links between the members of a simulated ring.
type network struct {
	latency time.Duration // from the last byte sent to the receiver's call that returns
	speed   float64       // bytes a second in each direction
}

// slowLink is one direction of a link in fake time. It carries no data.
type slowLink struct {
	network
	frames chan arrival
	done   chan struct{}
	frame  Frame // the frame that Recv returned last
}

type arrival struct {
	tag   Tag
	bytes int
	at    time.Time
}

func (l *slowLink) Send(_ context.Context, f *Frame) error {
	n := f.Payload.Len()
	time.Sleep(time.Duration(float64(n) / l.speed * float64(time.Second)))
	l.frames <- arrival{f.Tag, n, time.Now().Add(l.latency)}
	return nil
}

func (l *slowLink) Room() bool { return false }

func (l *slowLink) Recv(context.Context) (*Frame, error) {
	a := <-l.frames
	time.Sleep(time.Until(a.at))
	l.frame.Tag, l.frame.Payload = a.tag, append(l.frame.Payload[:0], zeros[:a.bytes])
	l.frame.CRC = l.frame.frameChecksum(0)
	return &l.frame, nil
}

func (l *slowLink) SendHeartbeat(uint64)  {}
func (l *slowLink) Heartbeat() uint64     { return 0 }
func (l *slowLink) Done() <-chan struct{} { return l.done }
func (l *slowLink) Err() error            { return nil }
func (l *slowLink) Close(error) error     { return nil }

var zeros [MaxPayload]byte

// simulateSum returns how long a ring takes to sum elements of 4 bytes, LongSum bytes at a time, if
// additions cost no time.
func simulateSum(t *testing.T, net network, members, elements int) (took time.Duration) {
	faketime.Test(t, func(t *testing.T) {
		links := make([]*slowLink, members)
		for i := range links {
			links[i] = &slowLink{network: net, frames: make(chan arrival, 8), done: make(chan struct{})}
		}
		groups := make([]*Group, members)
		for i := range groups {
			cfg := DefaultConfig()
			cfg.Rank, cfg.Size = ringleader.Rank(i), members
			cfg.Hang, cfg.Assemble = time.Hour, time.Hour
			g, err := NewGroup(cfg, links[i], links[(i+members-1)%members])
			if err != nil {
				t.Fatal(err)
			}
			groups[i] = g
		}
		start := time.Now()
		var wait sync.WaitGroup
		for _, g := range groups {
			wait.Go(func() {
				// Sums of a worker have at least 2^20 elements.
				long := max(g.LongSum()/4, 1<<20)
				for b := 0; b*long < elements; b++ {
					p := newLayout(g.cfg, min(long, elements-b*long), 4)
					err := g.runOperation(t.Context(), operation{
						tag:        g.newTag(1, uint32(b)),
						hops:       2 * (members - 1),
						chunkCount: p.chunkCount,
						chunkMemory: func(segment, c int) []byte {
							lo, hi := p.chunkRange(segment, c)
							return zeros[:4*(hi-lo)]
						},
						consumeChunk: func(int, int, int, Payload, checksums) (sum, next uint32) { return 0, 0 },
					})
					if err != nil {
						t.Error(err)
					}
				}
			})
		}
		wait.Wait()
		took = time.Since(start)
		for _, g := range groups {
			g.Close(nil)
		}
	})
	return took
}

var scaleTable = flag.Bool("scale-table", false, "simulate rings of up to 512 members, which takes minutes, and print a table of their times")

// TestScale: a sum of LongSum takes hardly longer than its bytes at the speed of the links.
func TestScale(t *testing.T) {
	// slowdown returns the time of a sum beside that of its bytes alone.
	slowdown := func(net network, members, elements int) float64 {
		bytes := 2 * float64(members-1) / float64(members) * 4 * float64(elements)
		return simulateSum(t, net, members, elements).Seconds() / (bytes / net.speed)
	}
	const gigabit = 1e9 / 8
	usual := network{latency: 50 * time.Microsecond, speed: 25 * gigabit}
	for _, members := range []int{3, 8, 48} {
		if s := slowdown(usual, members, 2*members*longSegment/4); s > 1.1 {
			t.Errorf("a sum over %d members takes %.2f of the time of its bytes, want at most 1.1", members, s)
		}
	}
	if !*scaleTable {
		return
	}
	fmt.Println("| members | 25 Gbit/s, 50 us | 25 Gbit/s, 100 us | 100 Gbit/s, 25 us |\n|---|---|---|---|")
	for _, members := range []int{2, 8, 32, 128, 512} {
		fmt.Printf("| %d |", members)
		for _, net := range []network{usual, {100 * time.Microsecond, 25 * gigabit}, {25 * time.Microsecond, 100 * gigabit}} {
			fmt.Printf(" %.2f |", slowdown(net, members, 100e6))
		}
		fmt.Println()
	}
}
