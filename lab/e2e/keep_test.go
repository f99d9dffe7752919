package e2e

import (
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/claim"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/lab/e2e/internal/sample"
)

var keepSeed = flag.Uint64("keep.seed", 1, "chooses the operations of TestOnlyWhatAJobWroteIsRemoved")

// keptRun is a job, and what is needed to resume it.
type keptRun struct {
	id, store string
	set       []string
}

// keeper makes operations on a cluster, one at a time. It learns who has written a file from when
// the file appears, and does not read the lists in the stores.
type keeper struct {
	*daemons
	rng                  *rand.Rand
	file, stores, backup string
	dataDir              string
	coordinator          *daemon

	runs    []keptRun
	writers map[string]string // by store: who has written there last
	authors map[string]string // by file: who has made it
	deleted map[string]bool   // by id
	removed int               // files
}

// TestOnlyWhatAJobWroteIsRemoved makes a random sequence of operations. No file may go that a
// deleted job had not written, and each store that keeps a checkpoint must resume.
func TestOnlyWhatAJobWroteIsRemoved(t *testing.T) {
	slowtest.Mark(t)
	for kind, stream := range sample.Map(t, 1, map[string]uint64{"folder": 0, "S3": 1}) {
		t.Run(kind, func(t *testing.T) {
			stores := filepath.Join(t.TempDir(), "stores")
			if kind == "S3" {
				startBucket(t)
				stores = "s3://bucket/stores"
			}
			k := startKeeper(t, stores)
			k.rng = rand.New(rand.NewPCG(*keepSeed, stream))
			k.startWorker("w", "cpu")
			operations := map[string]func(){
				"submit": k.submit, "fork": k.fork, "start": k.start, "cancel": k.cancel, "retry": k.retry, "local": k.resumeLocally,
				"resume": k.resume, "put": k.putFile, "backup": k.backUp, "restore": k.restore, "delete": k.delete, "expire": k.expire,
			}
			order := append(slices.Sorted(maps.Keys(operations)), "submit", "local", "put", "put", "delete")
			k.rng.Shuffle(len(order), func(a, b int) { order[a], order[b] = order[b], order[a] })
			for _, name := range slices.Concat([]string{"submit", "cancel", "backup"}, order, []string{"expire"}) {
				t.Log(name)
				operations[name]()
				k.checkFiles()
			}
			// Another seed may lack one of these by chance.
			if orphans := k.resumeStores(); (k.removed == 0 || orphans == 0) && *keepSeed == 1 {
				t.Errorf("%d files were removed, and %d stores have outlived their jobs; want a seed with both", k.removed, orphans)
			}
		})
	}
}

// startKeeper starts a coordinator.
func startKeeper(t *testing.T, stores string) *keeper {
	k := &keeper{
		daemons: &daemons{T: t, dir: t.TempDir(), flags: []string{"--coordinators", findFreeAddress(t), "--token-file", writeToken(t)}},
		file:    writeJob(t, 4), stores: stores, dataDir: t.TempDir(),
		writers: map[string]string{}, authors: map[string]string{}, deleted: map[string]bool{},
	}
	k.restartCoordinator()
	return k
}

func (k *keeper) run(args ...string) string {
	k.Helper()
	return strings.TrimSpace(mustRun(k.T, append(args, k.flags...)...))
}

func (k *keeper) restartCoordinator(flags ...string) {
	if k.coordinator != nil {
		noError(k.T, k.coordinator.cmd.Process.Signal(syscall.SIGTERM))
		k.coordinator.waitExit()
	}
	k.coordinator = k.startDaemon(nil, append([]string{
		"coordinator", "--data-dir", k.dataDir, "--bind", k.flags[1], "--token-file", k.flags[3], "--stores", k.stores,
	}, flags...)...)
}

func (k *keeper) listJobs() (jobs []api.Job) {
	noError(k.T, json.Unmarshal([]byte(k.run("job", "list", "--json")), &jobs))
	return jobs
}

// chooseRun returns a run whose store has a checkpoint. It submits one if there is none.
func (k *keeper) chooseRun() keptRun {
	trained := slices.DeleteFunc(slices.Clone(k.runs), func(r keptRun) bool { return !k.hasCheckpoint(r.store) })
	if len(trained) == 0 {
		k.submit()
		k.checkFiles()
		return k.chooseRun()
	}
	return trained[k.rng.IntN(len(trained))]
}

func (k *keeper) hasCheckpoint(store string) bool {
	found, err := checkpoints.List(k.Context(), openStore(k.T, store), "")
	noError(k.T, err)
	return slices.ContainsFunc(found, func(f checkpoints.Found) bool { return f.Committed })
}

// newRun returns a run with a store and a seed of its own, which keeps all its checkpoints.
func (k *keeper) newRun() keptRun {
	store := fmt.Sprint(k.stores, "/run", len(k.runs))
	return keptRun{store: store, set: []string{
		fmt.Sprint("what.seed=", len(k.runs)), "how.store=" + store, "how.checkpoint.every=1", "how.checkpoint.keep=9",
	}}
}

func (k *keeper) submitRun(r keptRun, flags ...string) string {
	r.id = k.run(slices.Concat([]string{"job", "submit", k.file}, setFlags(r.set), flags)...)
	k.runs, k.writers[r.store] = append(k.runs, r), r.id
	return r.id
}

func (k *keeper) submit() { k.submitRun(k.newRun(), "--set", "how.stop_at=2", "--wait") }

func (k *keeper) fork() {
	from := k.chooseRun()
	k.submitRun(k.newRun(), "--resume", from.store, "--fork", "--wait")
}

// start begins with the weights of a run, which may be gone or have gone on when the job resumes.
func (k *keeper) start() {
	from, r := k.chooseRun(), k.newRun()
	r.set = append(r.set, "what.start.from="+from.store+"/step-last")
	k.submitRun(r, "--set", "how.stop_at=2", "--wait")
}

func (k *keeper) resume() {
	r := k.chooseRun()
	k.submitRun(r, "--resume", r.store, "--wait")
}

func (k *keeper) resumeLocally() {
	r := k.chooseRun()
	k.writers[r.store] = "a local run"
	runLocal(k.T, k.file, setFlags(r.set, "--resume", r.store)...)
}

// cancel ends a job that waits for more workers than there are.
func (k *keeper) cancel() {
	k.run("job", "cancel", k.submitRun(k.newRun(), "--set", "how.workers.min=2", "--set", "how.workers.max=2"))
}

func (k *keeper) retry() {
	for _, j := range k.listJobs() {
		if j.State == "cancelled" {
			k.writers[k.runs[slices.IndexFunc(k.runs, func(r keptRun) bool { return r.id == j.ID })].store] = j.ID
			k.run("job", "retry", j.ID)
			k.run("job", "set", j.ID, "how.workers.min=1")
			k.run("job", "watch", j.ID)
			return
		}
	}
}

// putFile puts a person's file into one of Ringleader's folders.
func (k *keeper) putFile() {
	r := k.chooseRun()
	found, err := checkpoints.List(k.Context(), openStore(k.T, r.store), "")
	noError(k.T, err)
	for _, name := range []string{"outputs/plot.png", "logs/mine.jsonl", "metrics/mine.csv", found[0].Dir + "/model.onnx"} {
		writeStore(k.T, r.store, map[string]string{name: "mine"})
		k.authors[r.store+"/"+name] = "a person"
	}
}

func (k *keeper) backUp() {
	k.backup = filepath.Join(k.TempDir(), "backup")
	k.run("coordinator", "backup", k.backup)
}

func (k *keeper) restore() {
	k.dataDir = k.TempDir()
	mustRun(k.T, "coordinator", "restore", k.backup, "--data-dir", k.dataDir)
	k.restartCoordinator()
}

func (k *keeper) delete() {
	if jobs := k.listJobs(); len(jobs) > 0 {
		id := jobs[k.rng.IntN(len(jobs))].ID
		k.deleted[id] = true
		k.run("job", "delete", id)
	}
}

// expire lets all jobs but one expire.
func (k *keeper) expire() {
	jobs := k.listJobs()
	for i, j := range jobs {
		kept := i == len(jobs)-1
		k.run("job", "keep", j.ID, fmt.Sprint("--undo=", !kept))
		k.deleted[j.ID] = k.deleted[j.ID] || !kept
	}
	k.restartCoordinator("--keep-ended", "1s")
	for began, poll := time.Now(), time.Tick(200*time.Millisecond); len(k.listJobs()) > 1; <-poll {
		if time.Since(began) > limit {
			k.Fatalf("these jobs do not expire: %+v", k.listJobs())
		}
	}
	k.restartCoordinator()
}

// checkFiles notes who has made the new files, and checks those that are gone.
func (k *keeper) checkFiles() {
	k.Helper()
	files, err := openStore(k.T, k.stores).List(k.Context(), "")
	noError(k.T, err)
	gone := maps.Clone(k.authors)
	for _, f := range files {
		folder, rest, _ := strings.Cut(f.Name, "/")
		name := k.stores + "/" + f.Name
		if delete(gone, name); k.authors[name] == "" && rest != "" && rest != claim.FileName && !strings.HasPrefix(rest, "write-probe-") {
			k.authors[name] = k.writers[k.stores+"/"+folder]
		}
	}
	for name, author := range gone {
		if delete(k.authors, name); !k.deleted[author] {
			k.Fatalf("%s is gone, which %s has written", name, author)
		}
		k.removed++
	}
	for _, f := range files {
		if dir, name := path.Split(f.Name); len(gone) > 0 && name == checkpoints.ManifestName {
			_, err := anyStore.Stores.VerifyCheckpoint(k.Context(), k.stores+"/"+dir, io.Discard)
			noError(k.T, err)
		}
	}
}

// resumeStores trains each store that has a checkpoint to its end, without the cluster. It returns
// how many of them have outlived a job.
func (k *keeper) resumeStores() int {
	resumed, orphans := map[string]bool{}, map[string]bool{}
	for _, r := range k.runs {
		if !k.hasCheckpoint(r.store) {
			continue
		}
		if k.deleted[r.id] {
			orphans[r.store] = true
		}
		if !resumed[r.store] {
			resumed[r.store] = true
			if _, report := runLocal(k.T, k.file, setFlags(r.set, "--resume", r.store)...); report.Steps != 4 {
				k.Errorf("%s has resumed to step %d; want 4", r.store, report.Steps)
			}
		}
	}
	return len(orphans)
}
