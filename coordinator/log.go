package coordinator

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"github.com/ringleader-dev/ringleader/internal/atomicfile"
)

// nodeLog is Raft's log on disk. The entries lie in segment files. A database has the list of
// segments, the node's id, and Raft's term and vote.
type nodeLog struct {
	*wal.WAL
	meta *metadb.BoltMetaDB // the database; the log does not close it
	dir  string
	// the directory that was opened
	opened os.FileInfo
	// newSegment is set when the next entry will be the first of a segment
	newSegment atomic.Bool
	// fatal is called when the log cannot take entries any more
	fatal func(error)
	speed diskSpeed
	// voteTerm is the term of the vote that Raft is storing; only Raft's main loop uses it
	voteTerm uint64
}

const segmentSize = 8 << 20 // segments are allocated whole

// keyStored is the key of an index that the log has reached. The database keeps this index when a
// segment file is lost.
var keyStored = []byte("ringleader-stored")

func openLog(dir string, logger hclog.Logger) (l *nodeLog, err error) {
	l = &nodeLog{meta: &metadb.BoltMetaDB{}, dir: dir, fatal: func(error) {}}
	l.newSegment.Store(true)
	if err := atomicfile.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	if l.opened, err = os.Stat(dir); err != nil {
		return nil, err
	}
	err = catchDamage(func() (err error) {
		if err := replaceSealedTail(dir, l.meta); err != nil {
			return err
		}
		l.WAL, err = wal.Open(dir, wal.WithMetaStore(l.meta), wal.WithSegmentSize(segmentSize),
			wal.WithLogger(logger), wal.WithMetricsCollector(l))
		return err
	})
	if err != nil {
		return nil, errors.Join(l.explainByDisk(err), l.meta.Close())
	}
	return l, nil
}

// Close implements io.Closer.
func (l *nodeLog) Close() error { return errors.Join(l.WAL.Close(), l.meta.Close()) }

// IncrementCounter implements metrics.Collector, through which the log tells that it has begun a
// new segment.
func (l *nodeLog) IncrementCounter(name string, _ uint64) {
	if name == "segment_rotations" || name == "tail_truncations" {
		l.newSegment.Store(true)
	}
}

// SetGauge implements metrics.Collector.
func (l *nodeLog) SetGauge(string, uint64) {}

// StoreLog implements raft.LogStore.
func (l *nodeLog) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore. A full disk passes. After any other error the node could
// neither lead nor follow, so it must end.
func (l *nodeLog) StoreLogs(entries []*raft.Log) error {
	if err := l.checkDir(); err != nil {
		l.fatal(err)
		return err
	}
	first := l.newSegment.Swap(false)
	err := l.speed.measure(func() error { return l.WAL.StoreLogs(entries) })
	if err == nil && first {
		err = l.SetUint64(keyStored, entries[len(entries)-1].Index)
	}
	if err == nil {
		return nil
	}
	if first {
		l.newSegment.Store(true)
	}
	transient := isTransient(err)
	err = l.explainByDisk(fmt.Errorf("append to the log: %w", err))
	if !transient {
		l.fatal(err)
	}
	return err
}

// explainByDisk adds to an error that the disk is full, if it is. The log begins new segments in
// the background, and later appends fail without the cause.
func (l *nodeLog) explainByDisk(err error) error {
	disk := syscall.Statfs_t{}
	if statErr := syscall.Statfs(l.dir, &disk); statErr != nil {
		return err
	}
	if free := disk.Bavail * uint64(disk.Bsize); free < segmentSize {
		return fmt.Errorf("the disk of %s is full: %d bytes are free, want at least %d: delete other files, and start the coordinator again if it has ended: %w", l.dir, free, segmentSize, err)
	}
	return err
}

// checkDir returns an error if the directory was removed or replaced. The files of the log are
// still open then, but new entries are lost when the process ends.
func (l *nodeLog) checkDir() error {
	now, err := os.Stat(l.dir)
	if errors.Is(err, os.ErrNotExist) || err == nil && !os.SameFile(now, l.opened) {
		return fmt.Errorf("append to the log: %s was removed or replaced while the coordinator used it", l.dir)
	}
	return nil
}

func isTransient(err error) bool {
	for _, cause := range []error{syscall.ENOSPC, syscall.EDQUOT, syscall.EMFILE, syscall.ENFILE, wal.ErrClosed} {
		if errors.Is(err, cause) {
			return true
		}
	}
	return false
}

// DeleteRange implements raft.LogStore. A follower deletes the end of its log if the leader has
// other entries.
func (l *nodeLog) DeleteRange(first, last uint64) error {
	stored, err := l.GetUint64(keyStored)
	if end, lastErr := l.LastIndex(); err == nil && lastErr == nil && last >= end && stored >= first {
		err = l.SetUint64(keyStored, first-1)
	}
	if err != nil {
		return fmt.Errorf("delete entries %d to %d of the log: %w", first, last, err)
	}
	return l.WAL.DeleteRange(first, last)
}

// errPartLost means that a node's directory lacks entries that the node had. The node may have
// acknowledged the lost entries, so it must not vote.
var errPartLost = errors.New("part of the directory was lost; empty it, and the node joins as a new one. " +
	"If no majority of the coordinators is intact, keep it, and see ringleader coordinator restore --help")

// checkEntries returns errPartLost if entries are missing between the newest snapshot and the log,
// or if both end before an entry that was stored.
func (l *nodeLog) checkEntries(snapshot uint64) error {
	first, errFirst := l.FirstIndex()
	last, errLast := l.LastIndex()
	stored, errStored := l.GetUint64(keyStored)
	if err := errors.Join(errFirst, errLast, errStored); err != nil {
		return err
	}
	if first > snapshot+1 {
		return fmt.Errorf("the log begins at entry %d, and no snapshot has entries %d to %d: %w",
			first, snapshot+1, first-1, errPartLost)
	}
	if end := max(last, snapshot); end < stored {
		return fmt.Errorf("the log ends at entry %d, but entry %d was stored: %w", end, stored, errPartLost)
	}
	return nil
}

// replaceSealedTail repairs a log whose process ended while the log began a new segment. The last
// segment is then complete, but the list of segments still says that entries can be appended to it,
// and every append would fail. The entries are copied into a larger segment that replaces the old
// one.
func replaceSealedTail(dir string, meta *metadb.BoltMetaDB) error {
	state, err := meta.Load(dir)
	if err != nil || len(state.Segments) == 0 {
		return err
	}
	old := &state.Segments[len(state.Segments)-1]
	if !old.SealTime.IsZero() {
		return nil
	}
	files := segment.NewFiler(dir, fs.New())
	tail, err := files.RecoverTail(*old)
	if errors.Is(err, os.ErrNotExist) {
		return nil // the log creates the file
	}
	if err != nil {
		return err
	}
	defer tail.Close() // only read
	if sealed, _, err := tail.Sealed(); err != nil || !sealed {
		return err
	}
	replacement := *old
	replacement.ID, replacement.SizeLimit, replacement.CreateTime = state.NextSegmentID, old.SizeLimit+segmentSize, time.Now()
	if err := files.Delete(replacement.BaseIndex, replacement.ID); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err // left by an earlier attempt
	}
	if err := copySegment(files, tail, replacement); err != nil {
		return fmt.Errorf("copy segment %s: %w", filepath.Join(dir, segment.FileName(*old)), err)
	}
	*old = replacement
	state.NextSegmentID++
	return meta.CommitState(state)
}

// copySegment writes all entries of a segment into a new one.
func copySegment(files *segment.Filer, from types.SegmentWriter, info types.SegmentInfo) error {
	var entries []types.LogEntry
	for i := info.BaseIndex; i <= from.LastIndex(); i++ {
		entry, err := from.GetLog(i)
		if err != nil {
			return fmt.Errorf("entry %d: %w", i, err)
		}
		entries = append(entries, types.LogEntry{Index: i, Data: bytes.Clone(entry.Bs)})
		entry.Close()
	}
	to, err := files.Create(info)
	if err != nil {
		return err
	}
	return errors.Join(to.Append(entries), to.Close())
}
