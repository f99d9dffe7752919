package saver

import (
	"context"
	"errors"
	"log/slog"
	"path"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/mem"
	"github.com/ringleader-dev/ringleader/internal/testkit/faketime"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fixture is the saver of a gang of one, and the leader that it reports to.
type fixture struct {
	*testing.T
	*Saver
	store   *mem.Store
	told    chan *rpcpb.AttachRequest
	aborted error
}

// Tell implements Gang.
func (f *fixture) Tell(m *rpcpb.AttachRequest) { f.told <- m }

// Abort implements Gang.
func (f *fixture) Abort(cause error) { f.aborted = cause }

func withSaver(t *testing.T, test func(f *fixture)) {
	t.Helper()
	faketime.Test(t, func(t *testing.T) {
		f := &fixture{T: t, store: mem.New(), told: make(chan *rpcpb.AttachRequest, 100)}
		log := slog.New(slog.DiscardHandler)
		open := func(context.Context, string) (checkpoints.Store, error) { return f.store, nil }
		cleaner := NewCleaner(log)
		f.Saver = New(t.Context(), Config{Gang: f, Job: "job", Generation: 3, Size: 1, Spec: []byte("{}"), Cleaner: cleaner, Log: log,
			Store: Store{URL: "store", Open: open, Limit: time.Minute}, Manifest: checkpoints.Manifest{Numerics: "cpu/test"}})
		defer cleaner.Wait()
		defer f.Close()
		test(f)
	})
}

// messages waits until the saver has nothing to do, and returns what it has told the leader.
func (f *fixture) messages() (told []*rpcpb.AttachRequest) {
	synctest.Wait()
	for len(f.told) > 0 {
		told = append(told, <-f.told)
	}
	return told
}

// only waits for a single message.
func (f *fixture) only() *rpcpb.AttachRequest {
	f.Helper()
	m := f.messages()
	if len(m) != 1 {
		f.Fatalf("the leader was told %v, want one message", m)
	}
	return m[0]
}

func stateAt(step ringleader.Step) *checkpoints.State {
	x := []checkpoints.Tensor{{Name: "w", Shape: []int{2}, Data: []float32{float32(step), 2}}}
	return &checkpoints.State{Step: step, Params: x, Moment1: x, Moment2: x}
}

func (f *fixture) save(step ringleader.Step) { st := stateAt(step); f.Save(st, st.Digest()) }

// complete asks for the manifest of a checkpoint whose files are written, as the leader does.
func (f *fixture) complete(parts *rpcpb.PartsWritten) *rpcpb.ManifestWritten {
	f.Helper()
	f.HandleWriteManifest(&rpcpb.WriteManifest{JobId: "job", Generation: 3, Step: parts.Step, Files: parts.Files})
	return f.only().GetManifestWritten()
}

func (f *fixture) refuse(kind string) { f.store.Refuse(kind, checkpoints.ErrUnavailable) }

// TestCommit follows a checkpoint from its state to its commit, with a change of the leader.
func TestCommit(t *testing.T) {
	withSaver(t, func(f *fixture) {
		f.save(5)
		parts := f.only().GetPartsWritten()
		if parts.GetStep() != 5 || len(parts.GetFiles()) == 0 || parts.Final || !f.Busy() || f.TakeSpare() != nil {
			t.Fatalf("parts %v, busy %v", parts, f.Busy())
		}
		f.Resend()
		if again := f.only().GetPartsWritten(); again != parts {
			t.Errorf("a new leader is told %v, want %v", again, parts)
		}
		written := f.complete(parts)
		if problems := checkpoints.Verify(t.Context(), f.store, written.GetCheckpoint().GetDirectory()); len(problems) > 0 {
			t.Errorf("the checkpoint has problems: %v", problems)
		}
		if again := f.complete(parts); again != written {
			t.Errorf("asked again, the saver tells %v, want %v", again, written)
		}
		f.HandleCommitted(&rpcpb.Committed{Step: 5})
		synctest.Wait()
		if f.Busy() || f.TakeSpare() == nil {
			t.Error("the checkpoint is committed, and the saver still works on it")
		}
	})
}

// TestFalseFiles: another member reports files that it has not written, or with wrong hashes. The
// checkpoint is complete all the same.
func TestFalseFiles(t *testing.T) {
	for name, falsify := range map[string]func(files []*rpcpb.FileInfo) []*rpcpb.FileInfo{
		"wrong hash":   func(files []*rpcpb.FileInfo) []*rpcpb.FileInfo { files[0].Sha256 = files[1].Sha256; return files },
		"unknown file": func([]*rpcpb.FileInfo) []*rpcpb.FileInfo { return []*rpcpb.FileInfo{{Name: "x", Size: 1, Sha256: "s"}} },
		"missing file": func(files []*rpcpb.FileInfo) []*rpcpb.FileInfo { return files[1:] },
		"no file":      func([]*rpcpb.FileInfo) []*rpcpb.FileInfo { return nil },
	} {
		t.Run(name, func(t *testing.T) {
			withSaver(t, func(f *fixture) {
				st := stateAt(5)
				f.Commit(Final, st.Step, st.Digest(), snapshotOf(st))
				parts := f.only().GetPartsWritten()
				f.HandleWriteManifest(&rpcpb.WriteManifest{JobId: "job", Generation: 3, Step: 5, Files: falsify(parts.Files)})
				<-time.After(time.Minute)
				told := f.messages()
				written := told[len(told)-1].GetManifestWritten()
				if len(told) != 2 || told[0].GetCheckpointFailed() == nil || written == nil {
					t.Fatalf("told %v, want one failure and the manifest", told)
				}
				if problems := checkpoints.Verify(t.Context(), f.store, written.Checkpoint.Directory); len(problems) > 0 {
					t.Errorf("the checkpoint has problems: %v", problems)
				}
			})
		})
	}
}

// TestStoreFails: a checkpoint that may be skipped is given up after some attempts, and its files
// are removed. A checkpoint that must be stored is tried until the store works.
func TestStoreFails(t *testing.T) {
	withSaver(t, func(f *fixture) {
		var names []string
		f.store.Inject(func(op mem.Op) mem.Fault {
			if op.Kind != "put" {
				return mem.Fault{}
			}
			names = append(names, op.Name)
			return mem.Fault{Err: checkpoints.ErrUnavailable, Late: true} // the file is written
		})
		f.save(5)
		<-time.After(time.Minute)
		failed := f.only().GetCheckpointFailed()
		if failed.GetStep() != 5 || failed.Final || len(names) != attempts || f.Busy() {
			t.Errorf("told %v after %d attempts, busy %v", failed, len(names), f.Busy())
		}
		if f.store.Bytes(names[0]) != nil {
			t.Errorf("%s is left behind", names[0])
		}
		f.Resend()
		if f.only().GetCheckpointFailed() != failed {
			t.Error("a new leader is not told of the failure")
		}
		f.HandleAbandoned(&rpcpb.CheckpointAbandoned{Step: 5})
		if f.Resend(); len(f.messages()) > 0 {
			t.Error("the failure is repeated after the leader's answer")
		}

		st := stateAt(6)
		committed := f.Commit(Final, st.Step, st.Digest(), snapshotOf(st))
		<-time.After(time.Minute)
		for _, m := range f.messages() {
			if m := m.GetCheckpointFailed(); m.GetStep() != 6 || !m.Final {
				t.Errorf("told %v, want failures of the final checkpoint", m)
			}
		}
		f.store.Inject(nil)
		<-time.After(time.Minute)
		parts := f.only().GetPartsWritten()
		f.HandleAbandoned(&rpcpb.CheckpointAbandoned{Step: 6}) // another member tries again
		if f.only().GetPartsWritten() != parts {
			t.Error("the leader is not told again of the files that it has forgotten")
		}
		f.complete(parts)
		f.HandleCommitted(&rpcpb.Committed{Step: 6, Final: true})
		<-committed
	})
}

// TestOvertaken: the leader does not answer for one checkpoint, and the next one must be stored.
// The first is reported and, after the commit of the next, removed.
func TestOvertaken(t *testing.T) {
	withSaver(t, func(f *fixture) {
		f.save(5)
		first := f.only().GetPartsWritten()
		st := stateAt(6)
		f.Commit(Final, st.Step, st.Digest(), snapshotOf(st))
		if m := f.messages(); len(m) > 0 {
			t.Errorf("told %v before the first checkpoint had its time", m)
		}
		<-time.After(time.Minute)
		m := f.messages()
		if len(m) != 2 || !strings.Contains(m[0].GetCheckpointFailed().GetError(), errOvertaken.Error()) || m[1].GetPartsWritten().GetStep() != 6 {
			t.Fatalf("told %v, want that the first checkpoint is overtaken, and the files of the second", m)
		}
		f.complete(m[1].GetPartsWritten())
		f.HandleCommitted(&rpcpb.Committed{Step: 6, Final: true})
		f.Close() // the generation ends with the commit
		f.cfg.Cleaner.Wait()
		if name := path.Join(checkpoints.Dir(5, stateAt(5).Digest()), first.Files[0].Name); f.store.Bytes(name) != nil {
			t.Errorf("%s is left behind", name)
		}
	})
}

// TestCorruptCopy: a state that differs from the state that the members have compared is not
// stored.
func TestCorruptCopy(t *testing.T) {
	withSaver(t, func(f *fixture) {
		f.Save(stateAt(5), 1)
		if m := f.only().GetCheckpointFailed(); m.GetStep() != 5 || !strings.Contains(m.Error, "the copy of the state has digest") {
			t.Errorf("told %v", m)
		}
		f.Commit(Final, 6, 1, snapshotOf(stateAt(6)))
		if m := f.messages(); len(m) > 0 || f.aborted == nil {
			t.Errorf("told %v, generation aborted with %v: want no message and an error", m, f.aborted)
		}
		if n := f.store.Ops(); n > 0 {
			t.Errorf("%d operations on the store, want none", n)
		}
	})
}

// TestClose: checkpoints that are not committed at the end of the generation are reported.
func TestClose(t *testing.T) {
	withSaver(t, func(f *fixture) {
		f.save(5)
		f.save(6)
		f.save(7) // one too many
		f.messages()
		f.Close()
		var steps []int64
		for _, m := range f.messages() {
			if strings.Contains(m.GetCheckpointFailed().GetError(), ErrRegroup.Error()) {
				steps = append(steps, m.GetCheckpointFailed().Step)
			}
		}
		if len(steps) != 2 || steps[0] != 5 || steps[1] != 6 {
			t.Errorf("reported steps %v, want 5 and 6", steps)
		}
	})
}

// TestCommitAtEnd: a checkpoint that is committed when the generation ends is not reported as
// skipped.
func TestCommitAtEnd(t *testing.T) {
	for range 20 { // the goroutine may see the two events in any order
		withSaver(t, func(f *fixture) {
			f.save(5)
			f.messages()
			f.HandleCommitted(&rpcpb.Committed{Step: 5})
			f.Close()
			if m := f.messages(); len(m) > 0 {
				t.Errorf("told %v after the commit", m)
			}
		})
	}
}

// TestGoodCheckpointStays: files of a given up checkpoint stay if an earlier run has completed the
// same checkpoint.
func TestGoodCheckpointStays(t *testing.T) {
	store := mem.New()
	l := leftover{step: 5, dir: "dir", names: []string{"part"}}
	store.Set("dir/part", []byte("x"))
	store.Set("dir/"+checkpoints.ManifestName, []byte("x"))
	if err := l.removeFiles(t.Context(), store); err != nil || store.Bytes("dir/part") == nil {
		t.Errorf("the file was removed, %v", err)
	}
	noError(t, store.Delete(t.Context(), "dir/"+checkpoints.ManifestName))
	if err := l.removeFiles(t.Context(), store); err != nil || store.Bytes("dir/part") != nil {
		t.Errorf("the file was not removed, %v", err)
	}
}

// TestCleanerTriesAgain: a retired checkpoint that cannot be deleted is deleted after the next
// commit.
func TestCleanerTriesAgain(t *testing.T) {
	withSaver(t, func(f *fixture) {
		const old = "step-00000001-00112233/" + checkpoints.IndexName
		f.store.Set(old, []byte("x"))
		f.refuse("delete")
		f.HandleCommitted(&rpcpb.Committed{Step: 2, Retire: []string{path.Dir(old)}})
		f.cfg.Cleaner.Wait()
		if f.store.Bytes(old) == nil {
			t.Fatal("the store refuses to delete, and the file is gone")
		}
		f.store.Inject(nil)
		f.HandleCommitted(&rpcpb.Committed{Step: 3})
		f.cfg.Cleaner.Wait()
		if f.store.Bytes(old) != nil {
			t.Errorf("%s is left behind", old)
		}
	})
}

// busyFile is a store with a file that cannot be deleted.
type busyFile struct {
	*mem.Store
	name string
}

func (s busyFile) Delete(ctx context.Context, name string) error {
	if name == s.name {
		return errors.New("device or resource busy")
	}
	return s.Store.Delete(ctx, name)
}

// TestBusyFile retires three checkpoints. Only one file, of the first, cannot be deleted.
func TestBusyFile(t *testing.T) {
	withSaver(t, func(f *fixture) {
		var dirs []string
		for _, dir := range []string{"step-00000001-00112233", "step-00000002-00112233", "step-00000003-00112233"} {
			f.store.Set(dir+"/"+checkpoints.IndexName, []byte("x"))
			f.store.Set(dir+"/"+checkpoints.JobName, []byte("x"))
			dirs = append(dirs, dir)
		}
		busy := busyFile{f.store, dirs[0] + "/" + checkpoints.IndexName}
		f.cfg.Store.Open = func(context.Context, string) (checkpoints.Store, error) { return busy, nil }
		f.HandleCommitted(&rpcpb.Committed{Step: 4, Retire: dirs})
		f.cfg.Cleaner.Wait()
		left, err := f.store.List(t.Context(), "")
		noError(t, err)
		if len(left) != 1 || left[0].Name != busy.name {
			t.Errorf("%v are left, want only %s", left, busy.name)
		}
	})
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// TestBlockedStore blocks a call to the store. The call ignores its context, as on a network file
// system whose server is gone. The gang can still regroup. The store may only be slow, so the log
// does not call it silent.
func TestBlockedStore(t *testing.T) {
	withSaver(t, func(f *fixture) {
		var log strings.Builder
		f.cfg.Log = slog.New(slog.NewTextHandler(&log, nil))
		answer := make(chan struct{})
		f.store.Inject(func(mem.Op) mem.Fault { <-answer; return mem.Fault{} })
		f.save(5)
		synctest.Wait()
		closed := make(chan struct{})
		go func() { defer close(closed); f.Close() }()
		select {
		case <-closed:
		case <-time.After(time.Minute):
			t.Error("the saver waits for the store")
		}
		close(answer)
		<-f.stopped
		if !strings.Contains(log.String(), "a checkpoint is still being stored") {
			t.Errorf("log %q", &log)
		}
	})
}

// TestLastCheckpointNeedsNoMemory: it waits for the checkpoint before it, and takes its memory.
func TestLastCheckpointNeedsNoMemory(t *testing.T) {
	withSaver(t, func(f *fixture) {
		before, last := stateAt(5), stateAt(6)
		f.Save(before, before.Digest())
		var spares []*checkpoints.State
		f.Commit(Final, 6, last.Digest(), func(spare *checkpoints.State) (*checkpoints.State, error) {
			spares = append(spares, spare)
			return last, nil
		})
		f.complete(f.only().GetPartsWritten())
		f.HandleCommitted(&rpcpb.Committed{Step: 5})
		if parts := f.only().GetPartsWritten(); parts.GetStep() != 6 || len(spares) != 1 || spares[0] != before {
			t.Errorf("parts %v, from snapshots in %v; want step 6, in the state of step 5", parts, spares)
		}
	})
}

func snapshotOf(st *checkpoints.State) Snapshot {
	return func(*checkpoints.State) (*checkpoints.State, error) { return st, nil }
}
