package fates

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/curves"
	"github.com/ringleader-dev/ringleader/checkpoints/mem"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/claim"
	"github.com/ringleader-dev/ringleader/coordinator"
	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/internal/identity/identitytest"
	"github.com/ringleader-dev/ringleader/internal/testkit/faketime"
	"github.com/ringleader-dev/ringleader/internal/testkit/memnet"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
	"github.com/ringleader-dev/ringleader/worker"
)

const (
	siteStores = "s3://bucket/jobs"
	keepEnded  = 40 * time.Second
)

func storeOf(id string) string { return siteStores + "/" + id }

// site is a cluster with an operator, who makes backups and restores them. It begins with three
// coordinators and two workers, and each job has a store of its own.
type site struct {
	*cluster
	size       int           // of the present cluster, whose coordinators have the first addresses
	keepEnded  time.Duration // of the present cluster
	oldDir     string        // of the cluster of three that a restore has replaced, or empty
	oldNodes   []*coordinator.Coordinator
	workersDir string
	jobs       map[string]subject // by id: the jobs that the present cluster knows

	mu     sync.Mutex
	stores map[string]*mem.Store // by URL
	log    bytes.Buffer          // of all coordinators
}

func testSite(t *testing.T, test func(*site)) {
	t.Helper()
	faketime.Test(t, func(t *testing.T) {
		peers := []string{"127.0.0.1:7001", "127.0.0.1:7002", "127.0.0.1:7003"}
		s := &site{
			cluster: &cluster{T: t, keys: keys, peers: peers, dir: t.TempDir(), net: memnet.New()},
			size:    len(peers), keepEnded: keepEnded, workersDir: t.TempDir(),
			jobs: map[string]subject{}, stores: map[string]*mem.Store{},
		}
		s.configure = s.configureWorker
		var err error
		// The first address always belongs to the present cluster.
		s.tool, err = client.Dial(peers[:1], identitytest.Admin(t, keys), client.Options{Dialer: s.net.Dialer("tool")})
		s.check(err)
		defer s.stopOldMachines()
		defer s.stop()
		s.startNodes()
		s.startWorkers([]string{"w0", "w1"})
		s.awaitWorkers()
		test(s)
	})
}

func (s *site) check(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *site) configureWorker(cfg *worker.Config) {
	cfg.ClusterFile = filepath.Join(s.workersDir, string(cfg.ID))
	cfg.OpenStore = func(_ context.Context, url string) (checkpoints.Store, error) {
		if s.net.IsCut(cfg.Advertise) {
			return nil, checkpoints.ErrUnavailable
		}
		return s.findStore(url), nil
	}
	newObstacle("", 0).install(cfg)
}

// namedStore is a store in memory that knows its URL.
type namedStore struct {
	*mem.Store
	url string
}

func (s namedStore) URL() string { return s.url }

func (s *site) findStore(url string) namedStore {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stores[url] == nil {
		s.stores[url] = mem.New()
	}
	return namedStore{s.stores[url], url}
}

// Write takes the coordinators' log.
func (s *site) Write(line []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.log.Write(line)
}

func (s *site) hasLogged(text string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return strings.Contains(s.log.String(), text)
}

func (s *site) startNode(dir string, i int, peers []string) *coordinator.Coordinator {
	cfg := coordinator.DefaultConfig()
	cfg.Bind = s.peers[i]
	cfg.Peers = peers
	cfg.Keys = s.keys
	cfg.Dir = filepath.Join(dir, fmt.Sprint(i))
	cfg.Listen = s.net.Listen
	cfg.Dial = s.net.Dialer(cfg.Bind)
	cfg.Raft = coordinator.Raft{ // fewer messages than by default, which cost real time
		Heartbeat: 500 * time.Millisecond, Election: 500 * time.Millisecond, Lease: 500 * time.Millisecond,
		Commit: 250 * time.Millisecond, Snapshot: cfg.Raft.Snapshot,
	}
	cfg.Stores = siteStores
	cfg.OpenStore = func(_ context.Context, url string) (checkpoints.Store, error) { return s.findStore(url), nil }
	cfg.KeepEnded = s.keepEnded
	cfg.Log = slog.New(slog.NewTextHandler(s, nil))
	node, err := coordinator.Start(cfg)
	s.check(err)
	return node
}

func (s *site) startNodes() {
	for i := range s.size {
		s.nodes = append(s.nodes, s.startNode(s.dir, i, s.peers[:s.size]))
	}
}

func (s *site) awaitWorkers() {
	s.Helper()
	s.waitFor("both workers attached", func() bool {
		<-time.After(200 * time.Millisecond)
		return s.countAttached() == 2
	})
}

// submit submits a job, and returns its id. req may be nil.
func (s *site) submit(kind subject, req *rpcpb.SubmitJobRequest) string {
	s.Helper()
	set := slices.Concat(stoppedJob, kind.set, []string{"what.data_digest=" + dataDigest, "how.store="})
	spec, err := job.Parse([]byte("name: test"), home, set...)
	s.check(err)
	if req == nil {
		req = &rpcpb.SubmitJobRequest{}
	}
	req.Spec, err = job.Canonical(spec)
	s.check(err)
	j, err := s.tool.Submit(s.Context(), req)
	s.check(err)
	s.Logf("submitted %s: %s %s", j.Id, kind.name, req.ResumeUrl)
	s.jobs[j.Id] = kind
	return j.Id
}

func (s *site) readJob(id string) *rpcpb.JobInfo {
	s.Helper()
	j, err := s.tool.Get(s.Context(), id)
	s.check(err)
	return j
}

// pass lets time pass. Owners keep their jobs soon after the end, but not at once, so a cluster
// that a restore has replaced may think that they expire.
func (s *site) pass(d time.Duration) {
	const every = 5 * time.Second
	for ; d > 0; d -= every {
		<-time.After(min(d, every))
		for id := range s.jobs {
			if j := s.readJob(id); j.EndedMs > 0 && !j.Kept && time.Since(time.UnixMilli(j.EndedMs)) > every {
				s.controlJob(j, rpcpb.JobAction_JOB_ACTION_KEEP)
			}
		}
	}
}

func (s *site) restartCoordinators() {
	s.Log("the coordinators restart")
	s.stopCoordinators()
	<-time.After(2 * time.Second)
	s.startNodes()
}

// reboot restarts all machines, in order or by a power cut. The workers return after a delay.
func (s *site) reboot(delay time.Duration, isOrderly bool) {
	s.Logf("reboot, orderly: %t, workers after %v", isOrderly, delay)
	s.stopCoordinators()
	for _, w := range s.workers {
		s.net.Cut(w.name+":1", !isOrderly)
		w.stop()
	}
	s.running.Wait()
	s.workers = nil
	s.startNodes()
	s.pass(delay)
	for _, name := range []string{"w0", "w1"} {
		s.net.Cut(name+":1", false)
		s.startWorker(name)
	}
	s.awaitWorkers()
}

// savedState is a state to which the coordinators can return.
type savedState struct {
	jobs    map[string]subject
	install func() // replaces the directories of the stopped coordinators
}

func (s *site) saveBackup() savedState {
	s.Log("backup")
	backup, err := s.tool.BackUp(s.Context())
	s.check(err)
	return savedState{maps.Clone(s.jobs), func() {
		if s.size == len(s.peers) {
			s.oldDir = s.dir
		}
		s.dir = s.TempDir()
		s.size = 1
		s.check(coordinator.RestoreDir(filepath.Join(s.dir, "0"), bytes.NewReader(backup)))
	}}
}

func (s *site) saveDisks() savedState {
	s.Log("snapshot of the disks")
	synctest.Wait()
	copied := s.TempDir()
	s.check(os.CopyFS(copied, os.DirFS(s.dir)))
	return savedState{maps.Clone(s.jobs), func() {
		s.dir = s.TempDir()
		s.keepEnded = 0 // as the guide advises
		s.check(os.CopyFS(s.dir, os.DirFS(copied)))
	}}
}

func (s *site) saveNothing() savedState {
	s.Log("no backup")
	return savedState{map[string]subject{}, func() {
		s.dir = s.TempDir()
		s.size = 1
	}}
}

// turnBack returns the coordinators to a saved state, and continues the jobs that they forget. With
// isStoreAway, the stores answer again only some seconds later.
func (s *site) turnBack(to savedState, isStoreAway bool) {
	s.Logf("the state goes back, stores away: %t", isStoreAway)
	before := s.jobs
	held := map[string]int64{} // by forgotten job: a step that its gang has made
	for id := range before {
		j := s.readJob(id)
		_, isKnown := to.jobs[id]
		if !isKnown && j.State == rpcpb.JobState_JOB_STATE_RUNNING && s.isTraining(j) {
			held[id] = j.Progress.Step
		}
	}
	s.stopCoordinators()
	s.stopOldMachines()
	to.install()
	s.jobs = maps.Clone(to.jobs)
	for id := range before {
		if store := s.findStore(storeOf(id)); isStoreAway {
			store.Inject(failAllButCheckpoints)
			time.AfterFunc(2500*time.Millisecond, func() { store.Inject(nil) })
		}
	}
	s.startNodes()
	s.awaitWorkers()
	if len(held) > 0 || isStoreAway {
		s.pass(8 * time.Second)
	}
	for _, id := range slices.Sorted(maps.Keys(held)) {
		s.continueForgotten(id, before[id], held[id])
	}
}

// failAllButCheckpoints is an outage that hits searches, claims and curves. It lets checkpoints be
// written, because a gang skips a step that it cannot store: see TestUnrankedSteps.
func failAllButCheckpoints(op mem.Op) mem.Fault {
	if op.Kind == "list" || op.Name == claim.FileName || strings.HasPrefix(op.Name, curves.Dir) {
		return mem.Fault{Err: checkpoints.ErrUnavailable}
	}
	return mem.Fault{}
}

// isTraining reports whether a job's gang has just made a step.
func (s *site) isTraining(j *rpcpb.JobInfo) bool {
	return j.Progress.GetStep() > 0 && time.Since(time.UnixMilli(j.Progress.TimeMs)) < 500*time.Millisecond
}

// continueForgotten submits a job that resumes a forgotten one, which must have stored a step.
func (s *site) continueForgotten(id string, kind subject, step int64) {
	if !s.hasLogged("--resume " + storeOf(id)) {
		s.Errorf("a forgotten job is not named: %s", id)
	}
	found, err := checkpoints.List(s.Context(), s.findStore(storeOf(id)), "")
	s.check(err)
	i := slices.IndexFunc(found, func(f checkpoints.Found) bool { return f.Committed })
	if i < 0 || int64(found[i].Step) < step {
		s.Errorf("a forgotten job has lost steps: %s has made %d, and its store has %v", id, step, found)
		return
	}
	s.submit(kind, &rpcpb.SubmitJobRequest{ResumeUrl: storeOf(id) + "/" + found[i].Dir, ResumeStep: int64(found[i].Step)})
}

// bootOldMachines starts the other two coordinators of a cluster that a restore has replaced.
func (s *site) bootOldMachines() {
	if s.oldDir == "" {
		return
	}
	s.Log("old machines return")
	for i := 1; i < len(s.peers); i++ {
		s.oldNodes = append(s.oldNodes, s.startNode(s.oldDir, i, s.peers))
	}
}

func (s *site) stopOldMachines() {
	for _, node := range s.oldNodes {
		s.check(node.Close())
	}
	s.oldNodes = nil
}
