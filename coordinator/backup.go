package coordinator

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/proto/logpb"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// BackUp implements the service.
func (s *service) BackUp(_ *rpcpb.BackUpRequest, stream rpcpb.CoordinatorService_BackUpServer) error {
	if _, err := s.confirmLeader(stream.Context()); err != nil {
		return err
	}
	return s.c.fsm.View().WriteSnapshot(backUpWriter{stream})
}

type backUpWriter struct {
	stream rpcpb.CoordinatorService_BackUpServer
}

const backUpPart = 1 << 20

func (w backUpWriter) Write(b []byte) (n int, err error) {
	for n < len(b) && err == nil {
		part := b[n:min(n+backUpPart, len(b))]
		err = w.stream.Send(&rpcpb.BackUpResponse{Data: part})
		n += len(part)
	}
	return n, err
}

// BackUpDir writes a copy of the state from the directory of a stopped coordinator. It returns the
// index of the last entry in the copy. Of several directories, the one with the highest index has
// all acknowledged entries.
func BackUpDir(dir string, w io.Writer) (index uint64, err error) {
	d, err := openDisk(dir, hclog.NewNullLogger())
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, d.close()) }()
	f := newFSM(newBroadcast(), func(error) {})
	if d.newest.ID != "" {
		_, r, err := d.snapshots.Open(d.newest.ID)
		if err == nil {
			err = f.Restore(r)
		}
		if err != nil {
			return 0, fmt.Errorf("read snapshot %s: %w", d.newest.ID, err)
		}
	}
	last, err := d.log.LastIndex()
	if err != nil {
		return 0, err
	}
	first, err := d.log.FirstIndex()
	for i := max(first, f.View().Index+1); err == nil && i <= last; i++ {
		var entry raft.Log
		if err = d.log.GetLog(i, &entry); err == nil && entry.Type == raft.LogCommand {
			f.Apply(&entry)
			err = f.broken
		}
	}
	if err != nil {
		return 0, err
	}
	return f.View().Index, f.View().WriteSnapshot(w)
}

// RestoreDir makes a coordinator's directory from a copy of the state. The coordinator is then the
// only one of a new cluster, which others can join. All coordinators of the old cluster must have
// stopped.
func RestoreDir(dir string, r io.Reader) (err error) {
	s, err := state.ReadSnapshot(r)
	if err != nil {
		return err
	}
	s.MarkRestored()
	d, err := openDisk(dir, hclog.NewNullLogger())
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, d.close()) }()
	last, err := d.log.LastIndex()
	if err != nil {
		return err
	}
	if last > 0 || d.newest.ID != "" {
		return fmt.Errorf("restore into %s: it contains a coordinator's log; want an empty directory", dir)
	}
	// Workers accept no assignment of an earlier term than the last one that they know. No cluster
	// has had an election every second since 1970.
	term := uint64(time.Now().Unix())
	if err := d.log.SetUint64([]byte("CurrentTerm"), term); err != nil {
		return err
	}
	// The coordinator replaces this address by its own when it starts.
	only := raft.Configuration{Servers: []raft.Server{{ID: raft.ServerID(d.id), Address: "127.0.0.1:1"}}}
	_, encoder := raft.NewInmemTransport("")
	sink, err := d.snapshots.Create(1, max(1, s.View().Index), term, only, 1, encoder)
	if err != nil {
		return err
	}
	return snapshot{s.View()}.Persist(sink)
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
