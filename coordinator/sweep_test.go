package coordinator

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

var sweepSeed = flag.Uint64("sweep-seed", 1, "selects the bits that TestDamageSweep flips, and its sample under -short")

// sweptJobs is the least number of jobs in the swept cluster. Their entries fill several segments.
const sweptJobs = 24

// sweptCluster is a stopped cluster. The first node is the one to damage. Of three nodes, the last
// one has missed most decisions, so that it and a forgetful first node would be a majority.
type sweptCluster struct {
	tune   func(*Config)
	images []image
	jobs   map[string]rpcpb.JobState // all acknowledged decisions
	id     string                    // of the first node
	term   uint64                    // of the first node
}

// TestDamageSweep damages each file of a coordinator's directory in each way. Either no decision is
// lost, or the coordinator refuses to start and the test follows its remedy. With -short, it tries
// a sample.
func TestDamageSweep(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		for _, hasSnapshot := range []bool{false, true} {
			t.Run(fmt.Sprintf("nodes=%d,snapshot=%v", nodes, hasSnapshot), func(t *testing.T) {
				s := prepareSweep(t, nodes, hasSnapshot)
				random := rand.New(rand.NewPCG(*sweepSeed, uint64(nodes)))
				damages := s.images[0].listDamages(random)
				if testing.Short() {
					random.Shuffle(len(damages), func(i, j int) { damages[i], damages[j] = damages[j], damages[i] })
					damages = damages[:len(damages)/8]
				}
				for _, d := range append(damages, damagedImage{s.images[0], "intact"}) {
					t.Run(d.fault, func(t *testing.T) { s.tryDamage(t, d) })
				}
			})
		}
	}
}

func prepareSweep(t *testing.T, nodes int, hasSnapshot bool) *sweptCluster {
	s := &sweptCluster{jobs: map[string]rpcpb.JobState{}}
	s.tune = func(cfg *Config) {
		cfg.disk.segmentSize = 4 * blockSize
		if hasSnapshot {
			cfg.Raft.Snapshot = 6
		}
	}
	testConfiguredCluster(t, nodes, s.tune, func(t *testing.T, c *cluster) {
		dir := c.nodeConfig(c.peers[0]).Dir
		for i := 0; i < sweptJobs || measureTail(t, dir) < 2*blockSize; i++ {
			if i == 2 && nodes == 3 {
				c.waitForEqualReplicas()
				c.stopNode(c.peers[2])
			}
			if hasSnapshot && (i == 10 || i == 18) {
				<-time.After(2 * compactEvery)
			}
			id := c.submitJob(fmt.Sprint(i), newSpec(t, nil)).Id
			s.jobs[id] = rpcpb.JobState_JOB_STATE_QUEUED
			if i%4 == 3 {
				c.controlJob(id, rpcpb.JobAction_JOB_ACTION_CANCEL)
				s.jobs[id] = rpcpb.JobState_JOB_STATE_CANCELLED
			}
		}
		first := c.nodes[c.peers[0]]
		s.id = first.disk.id
		for _, addr := range c.peers {
			if c.nodes[addr] != nil {
				c.stopNode(addr)
			}
			s.images = append(s.images, readImage(t, c.nodeConfig(addr).Dir))
		}
		s.term = first.raft.CurrentTerm()
	})
	if names := strings.Join(s.images[0].listNames(), " "); strings.Contains(names, "state.bin") != hasSnapshot || strings.Count(names, ".wal") < 2 {
		t.Fatalf("the directory has %s; expected several segments, and snapshots: %v", names, hasSnapshot)
	}
	return s
}

// measureTail returns the used bytes of the newest segment. Only there does damage look like an
// interrupted append.
func measureTail(t *testing.T, dir string) (used int) {
	files := readImage(t, dir)
	for _, name := range files.listNames() {
		if strings.HasSuffix(name, ".wal") {
			used = len(bytes.TrimRight(files[name], "\x00"))
		}
	}
	return used
}

func (s *sweptCluster) tryDamage(t *testing.T, d damagedImage) {
	testStoppedCluster(t, len(s.images), s.tune, func(t *testing.T, c *cluster) {
		cfg := c.nodeConfig(c.peers[0])
		d.writeTo(t, cfg.Dir)
		for i, addr := range c.peers[1:] {
			s.images[i+1].writeTo(t, c.nodeConfig(addr).Dir)
		}
		var backup bytes.Buffer
		_, backupErr := BackUpDir(cfg.Dir, &backup)
		d.wantUnchanged(t, cfg.Dir, "a backup")

		node, err := Start(cfg)
		if err == nil {
			c.nodes[cfg.Bind] = node
			if node.disk.id != s.id || node.raft.CurrentTerm() < s.term {
				t.Errorf("the node has id %s and term %d; expected %s and at least %d", node.disk.id, node.raft.CurrentTerm(), s.id, s.term)
			}
			if backupErr != nil {
				t.Errorf("the node starts, but its backup fails: %v", backupErr)
			}
			s.startOthers(c)
			s.wantMissingJobs(c, 0)
			return
		}
		t.Log(err)
		d.wantUnchanged(t, cfg.Dir, "a refused start")
		if d.fault == "intact" || !errors.Is(err, errPartLost) || !strings.Contains(err.Error(), cfg.Dir+"/") {
			t.Fatalf("expected a refusal only after damage, with a file and a remedy: %v", err)
		}
		if err := os.Rename(cfg.Dir, cfg.Dir+".damaged"); err != nil {
			t.Fatal(err)
		}
		if len(c.peers) > 1 {
			s.rejoinEmpty(c)
			return
		}
		var lost uint64
		if backupErr != nil {
			lost = salvageDirectory(t, cfg.Dir+".damaged", &backup)
		}
		if err := RestoreDir(cfg.Dir, &backup); err != nil {
			t.Fatal(err)
		}
		c.startNode(cfg.Bind)
		s.wantMissingJobs(c, lost)
	})
}

// startOthers starts the lagging node, and the intact one only after the time for an election.
func (s *sweptCluster) startOthers(c *cluster) {
	if len(c.peers) > 1 {
		c.startNode(c.peers[2])
		<-time.After(2 * time.Second)
		c.startNode(c.peers[1])
	}
}

// rejoinEmpty starts the damaged node with an empty directory.
func (s *sweptCluster) rejoinEmpty(c *cluster) {
	empty := c.startNode(c.peers[0])
	s.startOthers(c)
	c.waitFor("the emptied node votes again", func() bool {
		for _, m := range empty.members() {
			if string(m.ID) == empty.disk.id && m.Suffrage == raft.Voter {
				return true
			}
		}
		return false
	})
	s.wantMissingJobs(c, 0)
}

// wantMissingJobs fails the test if more jobs are missing, or are in another state, than entries
// were reported as lost.
func (s *sweptCluster) wantMissingJobs(c *cluster, lostEntries uint64) {
	c.t.Helper()
	c.waitForLeader()
	c.waitForEqualReplicas()
	c.checkInvariants()
	jobs, err := c.tool.List(c.t.Context())
	if err != nil {
		c.t.Fatal(err)
	}
	missing := uint64(len(s.jobs))
	for _, j := range jobs {
		if j.State == s.jobs[j.Id] {
			missing--
		}
	}
	if missing > lostEntries {
		c.t.Errorf("silent loss: %d of %d jobs are missing, and %d entries were reported as lost", missing, len(s.jobs), lostEntries)
	}
}
