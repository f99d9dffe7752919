package coordinator

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// runningSource is a job that keeps two checkpoints in /store.
type runningSource struct {
	w       *fakeWorker
	a       *rpcpb.Assign
	step    int64
	deleted []string
}

func (c *cluster) startSource() *runningSource {
	s := &runningSource{w: c.startWorker("source")}
	c.submitJob("base", newSpec(c.t, inOneStore))
	s.a = s.w.waitForAssign()
	return s
}

// commit commits some checkpoints, and returns the directory of the last one.
func (s *runningSource) commit(n int) string {
	for range n {
		s.step++
		s.deleted = append(s.deleted, commitCheckpoint(s.a, s.step, "d", false, false, s.w)[0].Retire...)
	}
	return fmt.Sprintf("step-%08d-d0000000", s.step)
}

// sourceKinds name a run in a request, and read from a Prepare what stands for it.
var sourceKinds = map[string]struct {
	name func(r *rpcpb.SubmitJobRequest, s *job.Spec, run string)
	read func(p *rpcpb.Prepare, s job.Spec) string
}{
	"resume": {func(r *rpcpb.SubmitJobRequest, _ *job.Spec, run string) { r.ResumeUrl = run },
		func(p *rpcpb.Prepare, _ job.Spec) string { return p.ResumeUrl }},
	"fork": {func(r *rpcpb.SubmitJobRequest, _ *job.Spec, run string) { r.ResumeUrl, r.Fork = run, true },
		func(p *rpcpb.Prepare, _ job.Spec) string { return p.ResumeUrl }},
	"start": {func(_ *rpcpb.SubmitJobRequest, s *job.Spec, run string) { s.What.Start.From = run },
		func(_ *rpcpb.Prepare, s job.Spec) string { return s.What.Start.From }},
}

// ofRunningSources are the kinds that may name a run which still trains.
var ofRunningSources = []string{"resume", "fork"}

func testSourceKinds(t *testing.T, names []string, f func(c *cluster, request func(key, run string) *rpcpb.SubmitJobRequest, await func(*fakeWorker) (id, source string))) {
	for _, name := range names {
		kind := sourceKinds[name]
		t.Run(name, func(t *testing.T) {
			testCluster(t, 1, func(t *testing.T, c *cluster) {
				f(c, func(key, run string) *rpcpb.SubmitJobRequest {
					r := &rpcpb.SubmitJobRequest{Key: key, Unpinned: true}
					r.Spec = newSpec(t, func(s *job.Spec) { s.How.Workers.Max = 1; kind.name(r, s, run) })
					return r
				}, func(w *fakeWorker) (string, string) {
					p := waitForMessage(w, (*rpcpb.AttachResponse).GetPrepare)
					spec, _ := job.FromCanonical(p.Spec)
					return p.JobId, kind.read(p, spec)
				})
			})
		})
	}
}

func (c *cluster) mustSubmit(r *rpcpb.SubmitJobRequest) string {
	c.t.Helper()
	j, err := c.tool.Submit(c.t.Context(), r)
	if err != nil {
		c.t.Fatal(err)
	}
	return j.Id
}

// TestSourceIsOneCheckpoint: the jobs of a sweep arrive, and are repeated, while their source
// trains on. They all get the checkpoint of the first arrival, which stays until none of them
// waits.
func TestSourceIsOneCheckpoint(t *testing.T) {
	testSourceKinds(t, ofRunningSources, func(c *cluster, request func(key, run string) *rpcpb.SubmitJobRequest, await func(*fakeWorker) (string, string)) {
		base := c.startSource()
		first := base.commit(2)
		one := c.mustSubmit(request("tune:lr=1", "/store"))
		second := base.commit(3)
		two, other := c.mustSubmit(request("tune:lr=2", "file:///store/")), c.mustSubmit(request("other", "/store"))
		base.commit(3)
		if again := c.mustSubmit(request("tune:lr=1", "/store")); again != one {
			c.t.Errorf("the repetition of job %s is job %s", one, again)
		}
		w, want := c.startWorker("w"), map[string]string{one: first, two: first, other: second}
		for range want {
			id, source := await(w)
			if base.commit(1); source != "file:///store/"+want[id] || slices.Contains(base.deleted, want[id]) {
				c.t.Errorf("job %s begins with %s, want %s; deleted: %v", id, source, want[id], base.deleted)
			}
			w.send(&rpcpb.AttachRequest{Message: &rpcpb.AttachRequest_Prepared{Prepared: &rpcpb.Prepared{JobId: id, Error: "no", Refused: true}}})
			c.waitForState(id, rpcpb.JobState_JOB_STATE_FAILED)
		}
		if base.commit(1); !slices.Contains(base.deleted, first) || !slices.Contains(base.deleted, second) {
			c.t.Errorf("%s or %s stays for ever; deleted: %v", first, second, base.deleted)
		}
	})
}

// TestSourceThatRetentionRemoves: a checkpoint that a command has been given stays for a while, and
// one whose deletion has been ordered is refused.
func TestSourceThatRetentionRemoves(t *testing.T) {
	testSourceKinds(t, ofRunningSources, func(c *cluster, request func(key, run string) *rpcpb.SubmitJobRequest, _ func(*fakeWorker) (string, string)) {
		base := c.startSource()
		choose := func() string {
			url, err := c.tool.ChooseCheckpoint(c.t.Context(), "k", "/store", "")
			if err != nil {
				c.t.Fatal(err)
			}
			return url
		}
		lost := base.commit(1)
		base.commit(2)
		_, err := c.tool.Submit(c.t.Context(), request("late", "/store/"+lost))
		c.wantCode("a checkpoint that is being deleted", codes.FailedPrecondition, err)
		abandoned := choose()
		base.commit(4)

		chosen := choose()
		if base.commit(4); slices.Contains(base.deleted, path.Base(abandoned)) {
			c.t.Errorf("%s was not held", abandoned)
		}
		r := request("k", "/store")
		r.Sources = []*rpcpb.Source{{Run: "/store", Checkpoint: chosen}}
		c.mustSubmit(r)
		base.commit(2)
		held := c.waitForLeader().leading.Load().admissions.listHeld(time.Now().Add(holdLimit + time.Second))
		if again := choose(); again != chosen || slices.Contains(base.deleted, path.Base(chosen)) || held[path.Base(abandoned)] {
			c.t.Errorf("chosen %s, then %s; held later %v; deleted %v", chosen, again, held, base.deleted)
		}
	})
}

// TestFirstWorkerChoosesForTheSweep: two workers open two jobs of a sweep at once, and find other
// checkpoints in a run that the leader does not know. The second job is opened again.
func TestFirstWorkerChoosesForTheSweep(t *testing.T) {
	testSourceKinds(t, append(ofRunningSources, "start"), func(c *cluster, request func(key, run string) *rpcpb.SubmitJobRequest, await func(*fakeWorker) (string, string)) {
		r := request("tune:lr=1", "/elsewhere")
		c.mustSubmit(r)
		c.mustSubmit(request("tune:lr=2", "/elsewhere"))
		answer := func(w *fakeWorker, id, checkpoint string) {
			m := &rpcpb.Prepared{JobId: id, DataDigest: strings.Repeat("ab", 32), ResumeUrl: checkpoint}
			if r.ResumeUrl == "" {
				m.ResumeUrl, m.StartFrom = "", checkpoint
			}
			w.send(&rpcpb.AttachRequest{Message: &rpcpb.AttachRequest_Prepared{Prepared: m}})
		}
		a := c.startWorker("a")
		one, _ := await(a)
		b := c.startWorker("b")
		two, _ := await(b)
		answer(a, one, "/elsewhere/"+storedStep)
		if as := a.waitForAssign(); as.Fork != r.Fork {
			c.t.Errorf("assignment with fork %t", as.Fork)
		}
		answer(b, two, "/elsewhere/step-00000020-0123abcd")
		if id, source := await(b); id != two || source != "/elsewhere/"+storedStep {
			c.t.Errorf("job %s is opened with %s", id, source)
		}
	})
}

// TestStartNeedsAResult: the name of a run that still trains is refused, and one of its checkpoints
// is taken and kept from retention.
func TestStartNeedsAResult(t *testing.T) {
	testSourceKinds(t, []string{"start"}, func(c *cluster, request func(key, run string) *rpcpb.SubmitJobRequest, _ func(*fakeWorker) (string, string)) {
		base := c.startSource()
		lost, newest := base.commit(1), base.commit(2)
		for _, name := range []string{"/store", "/store/" + lost} {
			_, err := c.tool.Submit(c.t.Context(), request("refused", name))
			if c.wantCode(name, codes.FailedPrecondition, err); strings.Contains(fmt.Sprint(err), "step-last") != (name == "/store") {
				c.t.Errorf("%s: %v", name, err)
			}
		}
		c.mustSubmit(request("named", "/store/"+newest))
		if base.commit(4); slices.Contains(base.deleted, newest) {
			c.t.Errorf("%s was not held", newest)
		}
	})
}
