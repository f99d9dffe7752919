package coordinator

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/internal/atomicfile"
	"github.com/ringleader-dev/ringleader/proto/logpb"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// unknownAddress stands for the address of a restored coordinator until it leads. It has no port,
// so no one can dial it.
const unknownAddress = "restored"

// RestoreDir makes a coordinator's directory from a copy of the state. The coordinator is then the
// only one of a new cluster, which others can join. All coordinators of the old cluster must have
// stopped. After an error, the directory holds no coordinator that it did not hold before.
func RestoreDir(dir string, r io.Reader) error {
	s, err := state.ReadSnapshot(r)
	if err != nil {
		return err
	}
	s.MarkRestored()
	restore := &logpb.Restore{ClusterId: rand.Text(), TimeMs: time.Now().UnixMilli()}
	if before := describeLineage(s.View()); before != nil {
		restore.Predecessors = append(before.Predecessors, before.Id)
	}
	s.BeginCluster(restore)
	if err := restoreState(dir, s.View()); err != nil {
		return fmt.Errorf("restore into %s: %w", dir, explainByDisk(dir, err))
	}
	return nil
}

func restoreState(dir string, view state.View) error {
	if err := requireUnused(dir); err != nil {
		return err
	}
	if err := atomicfile.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	lock, err := lockFile(filepath.Join(dir, lockName), os.O_CREATE|os.O_RDWR, syscall.LOCK_EX)
	if err != nil {
		return err
	}
	defer lock.Close()
	if err := requireUnused(dir); err != nil { // a coordinator may have run in between
		return err
	}
	// A coordinator that only waited for its cluster leaves an id, which the old cluster may list.
	if err := removeNodeFiles(dir); err != nil {
		return err
	}
	if err := writeFirstSnapshot(dir, view); err != nil {
		return errors.Join(err, removeNodeFiles(dir))
	}
	return nil
}

// requireUnused returns an error if a directory has, or has had, a part of a cluster's state.
func requireUnused(dir string) error {
	v, err := takeInventory(dir)
	if err != nil {
		return err
	}
	if v.hasHistory() || v.findDamage() != nil {
		return errors.New("it contains a coordinator's log; want an empty directory")
	}
	_, err = os.Stat(filepath.Join(dir, logFolder, lockName))
	if !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("its folder %s is the directory of a coordinator; want an empty directory", logFolder)
	}
	return nil
}

// removeNodeFiles removes the files of a node that requireUnused has accepted. It leaves all other
// files, since the directory may be the root of a volume.
func removeNodeFiles(dir string) error {
	v, err := takeInventory(dir)
	if err != nil {
		return err
	}
	paths := []string{filepath.Join(dir, witnessFile)}
	for _, s := range v.snapshots {
		paths = append(paths, s.path)
	}
	for _, f := range v.segments {
		paths = append(paths, f.path)
	}
	for _, path := range append(paths, databasePath(dir)) {
		if err := os.RemoveAll(path); err != nil {
			return err
		}
	}
	return nil
}

// writeFirstSnapshot writes the snapshot before the database. A power cut in between leaves a
// directory that is refused, and not one that would start as an empty cluster.
func writeFirstSnapshot(dir string, view state.View) error {
	// Workers before version 0.11 accept no assignment of an earlier term than the last one that
	// they know. No cluster has had an election every second since 1970.
	first := ballot{ID: rand.Text(), Term: uint64(time.Now().Unix())}
	w := &witness{path: filepath.Join(dir, witnessFile), afterWrite: func() {}, now: testimony{ballot: first}}
	defer w.close() // each write is synced
	snapshots, err := openSnapshots(dir, w, hclog.NewNullLogger())
	if err != nil {
		return err
	}
	only := raft.Configuration{Servers: []raft.Server{{ID: raft.ServerID(first.ID), Address: unknownAddress}}}
	_, encoder := raft.NewInmemTransport("")
	sink, err := snapshots.Create(1, max(1, view.Index), first.Term, only, 1, encoder)
	if err != nil {
		return err
	}
	if err := (snapshot{view}).Persist(sink); err != nil {
		return err
	}
	if err := atomicfile.MkdirAll(filepath.Join(dir, logFolder), 0o700); err != nil {
		return err
	}
	return replaceDatabase(databasePath(dir), &database{ballot: first})
}

// onCheckpointsFound records the checkpoints that a restored job has stored after the backup.
func (l *leadership) onCheckpointsFound(sess *session, m *rpcpb.CheckpointsFound) error {
	if j := l.jobOfMember(m.JobId, m.Generation, sess.id); !j.GetRestored() {
		return nil
	}
	found := &logpb.CheckpointsFound{JobId: m.JobId, Generation: m.Generation}
	for _, c := range m.Checkpoints[max(0, len(m.Checkpoints)-state.MaxCheckpoints):] {
		found.Checkpoints = append(found.Checkpoints,
			&logpb.Checkpoint{Step: c.Step, Directory: c.Directory, StateDigest: c.StateDigest, ManifestSha256: c.ManifestSha256})
	}
	return l.recordCommand(&logpb.Command{Command: &logpb.Command_CheckpointsFound{CheckpointsFound: found}})
}
