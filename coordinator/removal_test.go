package coordinator

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/file"
	"github.com/ringleader-dev/ringleader/checkpoints/mem"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/claim"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/written"
	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// writeAs writes files into a store as the workers of a job do. Without a job, a person or an
// earlier version writes them.
func writeAs(t *testing.T, id, store string, names ...string) {
	folder, err := file.Open(store)
	wantAnswer(t, err, "")
	list := written.NewWriter(id)
	for _, name := range names {
		if id != "" {
			wantAnswer(t, list.Announce(t.Context(), failingStore{Store: folder}, name, 5), "")
		}
		writeStored(t, filepath.Join(store, name), []byte("12345"))
	}
}

// writeOrigin gives an existing origin the number of its run, and a time long before the job.
func writeOrigin(t *testing.T, name string, run int) {
	if _, err := os.Stat(name); err == nil {
		text, err := checkpoints.Origin{Run: run}.Encode()
		writeStored(t, name, text)
		wantAnswer(t, errors.Join(err, os.Chtimes(name, time.Time{}, time.Unix(1, 0))), "")
	}
}

// TestWhatStaysInAStore lets others write into a job's store before, while and after the job
// exists, and deletes the job. The job lists its files, or is of an earlier version.
func TestWhatStaysInAStore(t *testing.T) {
	const (
		curve, otherCurve = "metrics/events.out.tfevents.0946684900.generation-000001.step-1", "metrics/events.out.tfevents.0000000002.generation-000001.step-9"
		model, origin     = storedStep + "/manifest.json", storedStep + "/origin.json"
		constants         = "constants/00112233445566778899aabbccddeeff.safetensors"
		parts, repair     = "parts/0011223344556677.json.gz", "parts/0011223344556677-12.size"
	)
	state := checkpoints.Start(1, []checkpoints.Tensor{{Name: "w", Shape: []int{1}, Data: []float32{1}}})
	state.Step = 900
	otherDir := checkpoints.Dir(state.Step, state.Digest())
	other, laterOrigin := otherDir+"/manifest.json", otherDir+"/origin.json"
	needed := []string{curve, constants, parts, repair} // by any checkpoint that stays
	own := []string{model, origin, curve, constants, parts, repair, "logs/w.jsonl", "outputs/report.txt"}
	type files struct {
		by    string
		names []string
	}
	for name, x := range map[string]struct {
		before, during, after files
		onlyListed            bool
		kept                  string   // part of the reason, if all stays
		left                  []string // of the job's own files
	}{
		"nothing":             {},
		"older files":         {before: files{"", []string{"outputs/vectors.bin", "logs/mine.jsonl"}}},
		"later files":         {after: files{"", []string{"outputs/plot.png", "logs/mine.jsonl", "terms/0011223344556677.json"}}},
		"other names":         {during: files{"", []string{"notes.txt", "logs/notes.txt", "metrics/mine.csv", storedStep + "/model.onnx"}}},
		"our names":           {during: files{"", []string{"outputs/plot.png", "logs/mine.jsonl"}}, onlyListed: true},
		"a replaced output":   {after: files{"", []string{"outputs/report.txt"}}},
		"an earlier run":      {before: files{"job-local", []string{other, otherCurve}}, left: needed},
		"an earlier, no list": {before: files{"", []string{other, otherCurve}}, left: needed},
		"a copied checkpoint": {during: files{"", []string{other}}, left: needed, onlyListed: true},
		"a later run":         {after: files{"job-local", []string{"logs/w1.jsonl"}}, kept: "job-local"},
		"a later checkpoint":  {after: files{"", []string{other, laterOrigin}}, kept: "step-00000900"},
		"a damaged list":      {during: files{"", []string{"written/list-AAAAAAAAAAAAAAAAAAAAAAAAAA.json"}}, kept: "damaged"},
	} {
		for _, lists := range []bool{true, false} {
			if x.onlyListed && !lists {
				continue
			}
			t.Run(fmt.Sprint(name, ", lists ", lists), func(t *testing.T) {
				testDeletion(t, 1, 0, func(t *testing.T, c *storesCluster) {
					store := filepath.Join(c.stores, "run")
					writeOthers := func(f files) {
						writeAs(t, f.by, store, f.names...)
						if slices.Contains(f.names, other) { // its manifest records the time
							whole := mem.New()
							_, err := checkpoints.Write(t.Context(), whole, "", state, []byte("{}"), checkpoints.Manifest{Volatile: checkpoints.Volatile{Time: time.Now()}})
							wantAnswer(t, err, "")
							writeStored(t, filepath.Join(store, other), whole.Bytes(other))
						}
					}
					writeOthers(x.before)
					<-time.After(time.Until(written.TimeOfCurve(curve)))
					id := c.queueJob(c.ada, "", "", func(s *job.Spec) { s.How.Store = store })
					writeStored(t, filepath.Join(store, claim.FileName), fmt.Appendf(nil, `{"owner": "ada", "job": %q}`, id))
					writeAs(t, map[bool]string{true: id}[lists], store, own...)
					writeLog(t, id, store)
					writeOthers(x.during)
					c.controlJob(id, rpcpb.JobAction_JOB_ACTION_CANCEL)
					<-time.After(10 * time.Second)
					writeOthers(x.after)
					writeOrigin(t, filepath.Join(store, origin), 2)
					writeOrigin(t, filepath.Join(store, laterOrigin), 3)

					want := slices.Concat(x.before.names, x.during.names, x.after.names, x.left)
					if x.kept != "" {
						want = append(want, own...)
					} else if !lists && !slices.Contains(want, "outputs/report.txt") {
						want = append(want, "outputs/report.txt") // only a list shows whose it is
					}
					d := c.mustDelete(id)[0].Store
					left := slices.DeleteFunc(listFiles(store), func(name string) bool { return name == claim.FileName || written.IsList(name) })
					if want = slices.DeleteFunc(want, written.IsList); !slices.Equal(left, slices.Sorted(slices.Values(want))) {
						t.Errorf("%q are left; want %q", left, want)
					}
					if (d.Kept == "") != (x.kept == "") || !strings.Contains(d.Kept, x.kept) {
						t.Errorf("the store stays because %q; want %q", d.Kept, x.kept)
					}
					for _, name := range want {
						if x.kept == "" && !slices.ContainsFunc(d.Left, func(f *rpcpb.LeftFile) bool { return f.Name == name && f.Reason != "" }) {
							t.Errorf("the plan does not say why %s stays: %v", name, d)
						}
					}
				})
			})
		}
	}
}

// TestExpiryIsShownAndCanBePrevented keeps a job, and lets it expire after all.
func TestExpiryIsShownAndCanBePrevented(t *testing.T) {
	const keep = 4 * time.Second
	testDeletion(t, 1, keep, func(t *testing.T, c *storesCluster) {
		kept, store := c.endJob("", "", nil)
		other, _ := c.endJob("", "", nil)
		if j := c.getJob(kept); j.ExpiresMs != j.EndedMs+keep.Milliseconds() {
			t.Errorf("a job that has ended at %d expires at %d", j.EndedMs, j.ExpiresMs)
		}
		bo, _ := c.person(identity.Submitter, "bo", "")
		_, err := bo.Control(t.Context(), kept, rpcpb.JobAction_JOB_ACTION_KEEP)
		wantAnswer(t, err, "belongs to")
		if j, err := c.ada.Control(t.Context(), kept, rpcpb.JobAction_JOB_ACTION_KEEP); err != nil || !j.Kept || j.ExpiresMs != 0 {
			t.Fatalf("%v, error %v", j, err)
		}
		c.waitFor("the other job is gone", func() bool { return !c.hasJob(other) })
		if <-time.After(3 * keep); !c.hasJob(kept) || len(listFiles(store)) == 0 {
			t.Fatal("the job has expired although it is kept")
		}
		c.controlJob(kept, rpcpb.JobAction_JOB_ACTION_UNKEEP)
		c.waitFor("the job is gone", func() bool { return !c.hasJob(kept) })
	})
}

// TestNoCoordinatorDecidesExpiryAlone: a job stays, although the leader alone would delete it.
func TestNoCoordinatorDecidesExpiryAlone(t *testing.T) {
	const keep = time.Minute
	for name, x := range map[string]struct {
		nodes          int
		followersKeep  time.Duration
		ahead, jumps   time.Duration // the leader's clock: before its term, and in it
		withoutStores  bool
		followerIsAway bool
	}{
		"others lack the flag":         {nodes: 3},
		"others keep longer":           {nodes: 3, followersKeep: time.Hour},
		"one cannot be asked":          {nodes: 3, followersKeep: keep, followerIsAway: true},
		"ahead of other coordinators":  {nodes: 3, followersKeep: time.Hour, ahead: 3 * time.Hour, withoutStores: true},
		"ahead of the stores":          {nodes: 1, ahead: 3 * time.Hour},
		"a jump, and no other witness": {nodes: 1, jumps: 3 * time.Hour, withoutStores: true},
	} {
		t.Run(name, func(t *testing.T) {
			testDeletion(t, x.nodes, 0, func(t *testing.T, c *storesCluster) {
				id, _ := c.endJob("", "", nil)
				c.waitFor("upkeep has begun", func() bool { return c.waitForLeader().fsm.View().HasUpkeep() })
				c.waitForEqualReplicas()
				var offset atomic.Int64
				offset.Store(int64(x.ahead))
				// The leader stops last. So no log is longer, and it is elected again.
				nodes := []string{c.waitForLeader().Addr()}
				nodes = append(nodes, slices.DeleteFunc(slices.Clone(c.peers), func(addr string) bool { return addr == nodes[0] })...)
				for _, addr := range slices.Backward(nodes) {
					c.stopNode(addr)
				}
				for i, addr := range nodes {
					cfg := c.nodeConfig(addr)
					if x.withoutStores {
						cfg.OpenStore = nil
					}
					if cfg.KeepEnded = keep; i > 0 { // they never stand for election in time
						cfg.KeepEnded, cfg.Raft.Heartbeat, cfg.Raft.Election = x.followersKeep, time.Hour, time.Hour
					} else {
						cfg.Now = func() time.Time { return time.Now().Add(time.Duration(offset.Load())) }
					}
					if i < 2 || !x.followerIsAway {
						c.startNodeWith(cfg)
					}
				}
				if leader := c.waitForLeader(); leader.Addr() != nodes[0] {
					t.Fatalf("%s leads", leader.Addr())
				}
				wait := 3 * keep
				if x.nodes == 1 { // the job must be younger than keep
					wait = keep / 2
				}
				offset.Add(int64(x.jumps))
				<-time.After(wait)
				err := c.waitForLeader().leading.Load().expireJobs(t.Context())
				if (err != nil) != x.followerIsAway || !c.hasJob(id) || c.getJob(id).Deleting {
					t.Errorf("error %v, or the job has expired", err)
				}
			})
		})
	}
}

// TestProjectOfAStoreThatStays: no later deletion takes the archive of a model that has outlived
// its job.
func TestProjectOfAStoreThatStays(t *testing.T) {
	testDeletion(t, 1, 0, func(t *testing.T, c *storesCluster) {
		archive := filepath.Join(c.stores, "projects", "any", strings.Repeat("a", 64)+".zip")
		writeStored(t, archive, []byte("zip"))
		var ids []string
		for _, folder := range []string{"release", "trial"} {
			id := c.queueJob(c.tool, "", "", func(s *job.Spec) {
				*s = parseProgramJob(t, filepath.Join(c.stores, folder))
				s.What.Program.Archive = archive
			})
			writeAs(t, id, filepath.Join(c.stores, folder), "logs/w.jsonl")
			c.controlJob(id, rpcpb.JobAction_JOB_ACTION_CANCEL)
			ids = append(ids, id)
		}
		writeAs(t, "job-local", filepath.Join(c.stores, "release"), storedStep+"/manifest.json")
		for _, id := range ids {
			plan, err := c.tool.PlanDeletion(t.Context(), client.Selection{Jobs: []string{id}})
			wantAnswer(t, errors.Join(err, c.tool.DeleteJobs(t.Context(), plan)), "")
			if _, err := os.Stat(archive); err != nil {
				t.Fatalf("after %v: %v", plan, err)
			}
		}
	})
}
