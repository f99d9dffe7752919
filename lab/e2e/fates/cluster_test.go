package fates

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/file"
	"github.com/ringleader-dev/ringleader/checkpoints/mem"
	"github.com/ringleader-dev/ringleader/coordinator"
	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/synth"
	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/internal/identity/identitytest"
	"github.com/ringleader-dev/ringleader/internal/testkit/faketime"
	"github.com/ringleader-dev/ringleader/internal/testkit/memnet"
	"github.com/ringleader-dev/ringleader/internal/testkit/ramdisk"
	"github.com/ringleader-dev/ringleader/worker"
)

// home contains the data set of all tests and its cache. Both are written before the first test on
// fake time, because the decoder keeps goroutines that tests on fake time must not share.
var home, dataDigest string

func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // clusters on fake time make much garbage, and keep little
	err := errors.Join(os.Setenv("TMPDIR", ramdisk.TempDir()), writeDataset())
	goleak.VerifyTestMain(m, goleak.Cleanup(func(code int) {
		if err = errors.Join(err, os.RemoveAll(home)); err != nil {
			fmt.Fprintln(os.Stderr, err)
			code = 1
		}
		os.Exit(code)
	}))
}

func writeDataset() (err error) {
	if home, err = os.MkdirTemp("", "ringleader-fates-"); err != nil {
		return err
	}
	meta, err := synth.Write(filepath.Join(home, "data"), synth.Options{Users: 90, Items: 60, Seed: 5})
	if err != nil {
		return err
	}
	dataDigest = meta.Digest
	source, err := file.Open(filepath.Join(home, "data"))
	if err != nil {
		return err
	}
	defer source.Close()
	data, err := dataset.OpenAll(context.Background(), source, filepath.Join(home, "cache", "data"))
	if err != nil {
		return err
	}
	return data.Close()
}

var keys = identity.New()

// cluster is one or three coordinators and some workers in this process, on fake time and a network
// in memory. Raft, gRPC and gradients are real.
type cluster struct {
	*testing.T
	keys  *identity.Keyring
	net   *memnet.Network
	peers []string // addresses of the coordinators
	dir   string   // of the coordinators
	nodes []*coordinator.Coordinator
	tool  *client.Client
	store *mem.Store // for checkpoints
	set   []string   // fields of all jobs
	// by worker: how much longer it takes to open the data
	dataDelay map[string]time.Duration
	noData    string               // a worker that cannot open the data
	configure func(*worker.Config) // changes the workers that start from now on; may be nil
	devices   []*device
	workers   []*process
	ghosts    []func() // end them
	running   sync.WaitGroup
}

// testCluster runs a test with a new cluster of one coordinator on fake time.
func testCluster(t *testing.T, test func(c *cluster)) {
	t.Helper()
	testClusterOf(t, []string{"127.0.0.1:7001"}, test)
}

// testClusterOf is testCluster with coordinators at these addresses.
func testClusterOf(t *testing.T, peers []string, test func(c *cluster)) {
	t.Helper()
	dir := t.TempDir()
	faketime.Test(t, func(t *testing.T) {
		c := &cluster{T: t, keys: keys, peers: peers, dir: dir, net: memnet.New(), store: mem.New()}
		c.startCoordinators(dir)
		c.tool = c.newClient("tool", identitytest.Admin(t, c.keys))
		defer c.stop()
		test(c)
	})
}

func (c *cluster) newClient(host string, who *identity.Identity) *client.Client {
	c.Helper()
	cl, err := client.Dial(c.peers, who, client.Options{Dialer: c.net.Dialer(host)})
	if err != nil {
		c.Fatal(err)
	}
	return cl
}

func (c *cluster) stop() {
	for _, w := range c.workers {
		w.stop()
	}
	for _, end := range c.ghosts {
		end()
	}
	c.running.Wait()
	for _, d := range c.devices {
		if err := d.Close(); err != nil {
			c.Error(err)
		}
	}
	if err := c.tool.Close(); err != nil {
		c.Error(err)
	}
	c.stopCoordinators()
}

// startCoordinators starts the coordinators with their directories below dir.
func (c *cluster) startCoordinators(dir string) {
	c.Helper()
	for i, address := range c.peers {
		cfg := coordinator.DefaultConfig()
		cfg.Bind, cfg.Peers, cfg.Keys, cfg.Dir = address, c.peers, c.keys, filepath.Join(dir, fmt.Sprint(i))
		cfg.Listen, cfg.Dial = c.net.Listen, c.net.Dialer(address)
		node, err := coordinator.Start(cfg)
		if err != nil {
			c.Fatal(err)
		}
		c.nodes = append(c.nodes, node)
	}
}

func (c *cluster) stopCoordinators() {
	c.Helper()
	for _, node := range c.nodes {
		if err := node.Close(); err != nil {
			c.Error(err)
		}
	}
	c.nodes = nil
}

// replaceCoordinators starts new coordinators with empty directories at the same addresses. The
// workers live on.
func (c *cluster) replaceCoordinators() {
	c.Helper()
	c.stopCoordinators()
	c.startCoordinators(c.TempDir())
}

// openStore opens the data set, or the store for checkpoints.
func (c *cluster) openStore(_ context.Context, url string) (checkpoints.Store, error) {
	if filepath.Base(url) == "data" {
		return file.Open(url)
	}
	return c.store, nil
}

// refusePuts makes the store refuse all writes.
func (c *cluster) refusePuts() { c.store.Refuse("put", checkpoints.ErrUnavailable) }

// waitFor waits up to a minute of fake time.
func (c *cluster) waitFor(what string, ok func() bool) {
	c.Helper()
	for range 6000 {
		if ok() {
			return
		}
		<-time.After(10 * time.Millisecond)
	}
	c.Fatalf("after a minute still not: %s", what)
}
