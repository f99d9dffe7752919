package e2e

import (
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/claim"
	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/project"
	"github.com/ringleader-dev/ringleader/lab/e2e/internal/sample"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// uses are the ways in which a job can name the store of another one.
var uses = []struct {
	name   string
	shared bool // a teammate may do it
	make   func(store string) attempt
}{
	{"resume", true, func(s string) attempt { return attempt{resume: s} }},
	{"fork", true, func(s string) attempt { return attempt{resume: s, fork: true, set: []string{"what.steps=2"}} }},
	{"start", true, func(s string) attempt { return attempt{set: []string{"what.start.from=" + s}} }},
	{"data", true, func(s string) attempt { return attempt{set: []string{"what.data=" + s + "/data"}} }},
	{"store", false, func(s string) attempt { return attempt{set: []string{"how.store=" + s}} }},
}

// TestWaysInByUsesOfPlaces: four people name a store of ada in each way that a job can, and submit
// the job in each way that there is. A job that is allowed trains to its end.
func TestWaysInByUsesOfPlaces(t *testing.T) {
	slowtest.Mark(t)
	for name, write := range sample.Map(t, 1, map[string]func(*testing.T) string{
		"network": func(t *testing.T) string { return writeJob(t, 1) }, "program": writeProgramOnData,
	}) {
		t.Run(name+"/folder", func(t *testing.T) { testWaysIn(t, write(t), t.TempDir()) })
		t.Run(name+"/bucket", func(t *testing.T) { startBucket(t); testWaysIn(t, write(t), "s3://bucket/jobs") })
	}
}

// writeProgramOnData is writeJob for a NumPy program, whose interpreter it puts on the PATH.
func writeProgramOnData(t *testing.T) string {
	t.Setenv("PATH", filepath.Dir(pythontest.NumPy(t))+":"+os.Getenv("PATH"))
	file := writeJob(t, 1)
	noError(t, os.WriteFile(filepath.Join(filepath.Dir(file), "lengths.py"), []byte(`import numpy as np
def dataset(config, sequences): return [np.float32(len(sequences[i].items)) for i in range(8)]
def init(config): return {"mean": np.zeros(1, np.float32)}
def gradient(params, batch):
    error = params["mean"] - batch
    return (error**2).sum() / 2, {"mean": error.sum(keepdims=True)}
`), 0o644))
	noError(t, os.WriteFile(file, []byte("what: {program: {file: lengths.py}, data: data, steps: 1, examples_per_shard: 2}"), 0o644))
	return file
}

// listWays returns the ways in which a person submits a job file, besides retry. Whether the
// person's machine has Python matters only to a program, and the other ways do not depend on that.
func (m *member) listWays(file string) map[string]func(attempt) (string, error) {
	command := func(a attempt) (string, error) { return m.byCommand(a) }
	if spec := m.readSpec(attempt{file: file}); spec.What.HasProgram() {
		return map[string]func(attempt) (string, error){"with-Python": command, "without-Python": m.withoutPython}
	}
	return map[string]func(attempt) (string, error){
		"command": command, "HTTP": m.byHTTP, "gRPC": m.byEarlierClient,
		"sweep": func(a attempt) (string, error) { return m.byCommand(a, "--sweep", "how.priority=1") },
	}
}

func testWaysIn(t *testing.T, file, stores string) {
	site := findFreeAddress(t)
	d := startCoordinator(t, "--http", site, "--stores", stores)
	mustRun(t, append([]string{"queue", "set", "ads", "--share"}, d.flags...)...)
	mustRun(t, append([]string{"queue", "set", "feed", "--share"}, d.flags...)...)
	ada := d.newMember("ada", site, "--role", "submitter", "--queue", "ads")
	mate := d.newMember("mate", site, "--role", "submitter", "--queue", "ads")
	stranger := d.newMember("stranger", site, "--role", "submitter", "--queue", "feed")
	admin := d.newMember("admin", site, "--role", "admin")
	people := []*member{stranger, mate, admin, ada}
	judge := func(way, use string, m *member, allowed bool, err error) {
		cause := `belongs to "ada"`
		if use == "archive" {
			cause = "is no project of"
		}
		if allowed != (err == nil) || err != nil && !strings.Contains(err.Error(), cause) {
			t.Errorf("%s, %s, %s: %v; want allowed %t", way, use, m.name, err, allowed)
		}
	}
	newAttempt := func(use int, store string) attempt {
		a := uses[use].make(store)
		a.file, a.set = file, append(a.set, "what.shards=1")
		return a
	}

	// These jobs are cancelled before any worker comes. Their places become ada's afterwards.
	retried := map[string]string{}
	for i, use := range uses {
		for _, m := range people {
			later := stores + "/" + use.name + "-" + m.name
			id, err := m.leaveToWorker(newAttempt(i, later))
			noError(t, err)
			_, err = m.Control(t.Context(), id, rpcpb.JobAction_JOB_ACTION_CANCEL)
			noError(t, err)
			retried[later] = id
		}
	}
	who, err := user.Current()
	noError(t, err)
	willing := *d
	willing.flags = append(slices.Clone(d.flags), "--allow-programs", "--program-user", who.Username)
	willing.startWorker("w0", "cpu")
	hers := stores + "/ada/study"
	noError(t, ada.awaitSuccess(ada.leaveToWorker(newAttempt(len(uses)-1, hers))))
	writeStore(t, hers+"/data", readStore(t, filepath.Join(filepath.Dir(file), "data")))
	content := readStore(t, hers)
	program := job.Program{File: filepath.Join(filepath.Dir(file), "p.py"), Project: filepath.Dir(file)}
	noError(t, os.WriteFile(program.File, []byte("pass"), 0o644))
	files, err := project.Collect(program)
	noError(t, err)
	archive, err := ada.StoreProject(t.Context(), files.Digest(), files.Pack)
	noError(t, err)
	archiveJob := filepath.Join(t.TempDir(), "job.yaml") // waits for a worker that does not exist
	noError(t, os.WriteFile(archiveJob, fmt.Appendf(nil,
		"what: {steps: 1, program: {file: p.py, source: pass, archive: %q}}\nhow: {where: {rack: none}}", archive), 0o644))
	withArchive, err := ada.leaveToWorker(attempt{file: archiveJob})
	noError(t, err)
	_, err = ada.Control(t.Context(), withArchive, rpcpb.JobAction_JOB_ACTION_CANCEL)
	noError(t, err)

	for _, m := range people {
		ways := m.listWays(file)
		for i, use := range uses {
			allowed := m == ada || m == admin || m == mate && use.shared
			for way, submit := range ways {
				a := newAttempt(i, hers)
				a.key = m.name + way + use.name
				judge(way, use.name, m, allowed, m.awaitSuccess(submit(a)))
			}
			later := stores + "/" + use.name + "-" + m.name
			writeStore(t, later, content)
			_, err := m.Retry(t.Context(), retried[later])
			judge("retry", use.name, m, allowed, m.awaitSuccess(retried[later], err))
		}
		for way, submit := range ways {
			a := attempt{file: archiveJob, key: m.name + way}
			id, err := submit(a)
			if judge(way, "archive", m, m == ada || m == admin, err); err == nil {
				_, err = m.Control(t.Context(), id, rpcpb.JobAction_JOB_ACTION_CANCEL)
				noError(t, err)
			}
		}
		_, err := m.Retry(t.Context(), withArchive)
		if allowed := m == ada || m == admin; allowed != (err == nil) {
			t.Errorf("retry, archive, %s: %v; want allowed %t", m.name, err, allowed)
		} else if allowed {
			_, err = m.Control(t.Context(), withArchive, rpcpb.JobAction_JOB_ACTION_CANCEL)
			noError(t, err)
		}
		now := readStore(t, hers)
		for name, text := range content {
			// A program that trains again in her store records its new run beside the same state.
			isNewRun := (m == ada || m == admin) && strings.HasSuffix(name, "/"+checkpoints.OriginName)
			if now[name] != text && !isNewRun && (m != ada || name != claim.FileName) {
				t.Errorf("the jobs of %s have changed %s", m.name, name)
			}
		}
		if (m == stranger || m == mate) && len(now) != len(content) {
			t.Errorf("the jobs of %s have added files", m.name)
		}
	}
}

// TestColleagueDoesNotWaitForASweep: one worker serves three jobs of ada, and a later one of bo.
// Another job of bo joins them from a lower priority, and takes the turn after his first.
func TestColleagueDoesNotWaitForASweep(t *testing.T) {
	slowtest.Mark(t)
	d, file := startCoordinator(t, "--stores", t.TempDir()), writeJob(t, 1)
	ada, bo := d.newMember("ada", "", "--role", "submitter"), d.newMember("bo", "", "--role", "submitter")
	var ids []string
	submit := func(m *member, set ...string) {
		id, err := m.leaveToWorker(attempt{file: file, set: set})
		noError(t, err)
		ids = append(ids, id)
	}
	submit(ada)
	submit(ada)
	submit(ada)
	submit(bo)
	submit(bo, "how.priority=-1")
	_, err := bo.Change(t.Context(), ids[4], "how.priority=0")
	noError(t, err)
	d.startWorker("w0", "cpu")
	endedMs, order := map[int]int64{}, []int{0, 1, 2, 3, 4}
	for i, id := range ids {
		noError(t, ada.awaitSuccess(id, nil))
		j, err := ada.Get(t.Context(), id)
		noError(t, err)
		endedMs[i] = j.EndedMs
	}
	slices.SortFunc(order, func(a, b int) int { return int(endedMs[a] - endedMs[b]) })
	if want := []int{0, 3, 1, 4, 2}; !slices.Equal(order, want) {
		t.Errorf("the jobs ended in the order %v, want %v", order, want)
	}
}
