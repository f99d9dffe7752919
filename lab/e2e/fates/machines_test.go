package fates

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
	"github.com/ringleader-dev/ringleader/worker"
	seam "github.com/ringleader-dev/ringleader/worker/device"
)

// wideModel has a gradient that is large enough to travel in pieces between machines.
var wideModel = []string{"what.model.item_hidden=512"}

// putOnMachines makes pairs of ranks share a machine, and gives the worker's links bulk
// connections.
func putOnMachines(cfg *worker.Config) {
	cfg.MachineSize, cfg.Listener, cfg.Log = 2, tcpListener{cfg.Listener}, slog.New(&sentOnMachines)
}

// sumInOnePass makes machines of the given size sum in one pass.
func sumInOnePass(cfg *worker.Config, machineSize int) {
	putOnMachines(cfg)
	cfg.MachineSize, cfg.OnePass = machineSize, true
	d := cfg.Device.(*device)
	cfg.Device = sharingDevice{d, d.Device.(seam.Sharer), d.Device.(seam.Hosted)}
}

// sharingDevice has memory that other members can map.
type sharingDevice struct {
	*device
	seam.Sharer
	seam.Hosted
}

// tcpListener makes connections in memory look like those of TCP.
type tcpListener struct{ net.Listener }

type tcpConn struct{ net.Conn }

func (l tcpListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return tcpConn{c}, err
}

func (tcpConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1)} }

// sentBytes is a log that adds up the workers' records of what they have sent.
type sentBytes struct {
	mu            sync.Mutex
	whole, spread map[string]int64 // by ring
}

var sentOnMachines sentBytes

func (s *sentBytes) Enabled(context.Context, slog.Level) bool { return true }
func (s *sentBytes) WithAttrs([]slog.Attr) slog.Handler       { return s }
func (s *sentBytes) WithGroup(string) slog.Handler            { return s }

func (s *sentBytes) Handle(_ context.Context, r slog.Record) error {
	values := map[string]slog.Value{}
	r.Attrs(func(a slog.Attr) bool { values[a.Key] = a.Value; return true })
	s.mu.Lock()
	defer s.mu.Unlock()
	switch r.Message {
	case "summed in one pass":
		s.whole["one pass"] += values["bytes"].Int64()
	case "sent":
		s.whole[values["ring"].String()] += values["bytes"].Int64()
		s.spread[values["ring"].String()] += values["spread"].Int64()
	}
	return nil
}

func (s *sentBytes) reset() { s.whole, s.spread = map[string]int64{}, map[string]int64{} }

// check wants pieces on several flows in both levels, and returns the counts.
func (s *sentBytes) check(t *testing.T) string {
	t.Helper()
	counts := fmt.Sprintf("bytes by ring %v, of which on several flows %v", s.whole, s.spread)
	if s.spread["machine"] == 0 || s.spread["cross"] == 0 {
		t.Errorf("want pieces in both levels: %s", counts)
	}
	return counts
}

// checkOnePass wants sums in one pass, and returns the counts.
func (s *sentBytes) checkOnePass(t *testing.T) string {
	t.Helper()
	if s.whole["one pass"] == 0 {
		t.Errorf("want bytes in one pass: %v", s.whole)
	}
	return fmt.Sprint("bytes ", s.whole)
}

// TestMachines: a gang on two machines has the undisturbed bits through losses and a join, and its
// history says how each gang has summed.
func TestMachines(t *testing.T) {
	slowtest.Mark(t)
	const (
		twoLevels = "a gang of 4 workers on 2 machines sums gradients in two levels"
		oneRing   = "a gang of 3 workers on 2 machines sums gradients in one ring"
	)
	set := slices.Concat(wideModel, []string{"how.workers.max=4"})
	want, names := undisturbedDigest(t, set...), []string{"w0", "w1", "w2", "w3"}
	lose := func(history []string, lost ...int) func(c *cluster) *rpcpb.JobInfo {
		return func(c *cluster) *rpcpb.JobInfo {
			ws := c.startWorkers(names, 5)
			j := c.submitJob(4)
			c.waitAtStep(5, ws...)
			for _, i := range lost {
				c.cutPower(ws[i])
			}
			c.resumeFrom(5, ws...)
			j, _ = c.waitForSuccess(j)
			c.checkHistory(j, history...)
			return j
		}
	}
	for name, fate := range map[string]func(c *cluster) *rpcpb.JobInfo{
		"a member dies":  lose([]string{twoLevels, "worker w2 lost", oneRing}, 2),
		"a machine dies": lose([]string{twoLevels}, 2, 3),
		"a worker joins": func(c *cluster) *rpcpb.JobInfo {
			ws := c.startWorkers(names[:3], 2, 5)
			j := c.submitJob(3)
			c.waitAtStep(2, ws...)
			c.startWorker("w3")
			c.resumeWithJoiner(2, 5, ws...)
			j, _ = c.waitForSuccess(j)
			c.checkHistory(j, oneRing, twoLevels)
			return j
		},
	} {
		t.Run(name, func(t *testing.T) {
			sentOnMachines.reset()
			got := finalDigest(t, set, func(c *cluster) *rpcpb.JobInfo { c.configure = putOnMachines; return fate(c) })
			if sentOnMachines.check(t); got != want {
				t.Errorf("state digest %s, undisturbed %s", got, want)
			}
		})
		t.Run(name+", in one pass", func(t *testing.T) {
			sentOnMachines.reset()
			got := finalDigest(t, set, func(c *cluster) *rpcpb.JobInfo {
				c.configure = func(cfg *worker.Config) { sumInOnePass(cfg, 2) }
				return fate(c)
			})
			if sentOnMachines.checkOnePass(t); got != want {
				t.Errorf("state digest %s, undisturbed %s", got, want)
			}
		})
	}
}

// TestExact24BetweenMachines: exact24 sends a quarter less than exact32, and has the bits of one
// worker.
func TestExact24BetweenMachines(t *testing.T) {
	slowtest.Mark(t)
	for name, configure := range map[string]func(*worker.Config){
		"two levels": putOnMachines,
		"one pass":   func(cfg *worker.Config) { sumInOnePass(cfg, 2) },
	} {
		countSent := func(reduction string) float64 {
			set := slices.Concat(cutJob, wideModel, []string{"what.reduction=" + reduction})
			sentOnMachines.reset()
			got := finalDigest(t, set, func(c *cluster) *rpcpb.JobInfo {
				c.configure = configure
				c.startWorkers([]string{"w0", "w1", "w2", "w3"})
				return c.submitJob(4)
			})
			if want := undisturbedDigest(t, set...); got != want {
				t.Errorf("%s, %s: state digest %s, with one worker %s", name, reduction, got, want)
			}
			return float64(sentOnMachines.whole["cross"])
		}
		// The exponents are not packed.
		if share := countSent("exact24") / countSent("exact32"); !(share > .75 && share < .751) {
			t.Errorf("%s: exact24 sends %.4f of the bytes of exact32", name, share)
		}
	}
}
