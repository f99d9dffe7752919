package coordinator

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/hashicorp/go-hclog"

	"github.com/ringleader-dev/ringleader/internal/atomicfile"
)

// Names in a node's directory, besides witnessFile and snapshotsFolder.
const (
	lockName  = "lock"
	logFolder = "log"
)

// disk is a node's directory with log, snapshots and id. One process at a time may own it.
type disk struct {
	id        string
	lock      *os.File
	log       *nodeLog
	witness   *witness
	snapshots *snapshotStore
	mended    []string // damage that has cost nothing, for the operator
}

// diskOptions lets tests observe and shrink a directory. The zero value has the defaults.
type diskOptions struct {
	segmentSize int
	afterWrite  func() // is called whenever a write has become durable
}

func (o diskOptions) withDefaults() diskOptions {
	o.segmentSize = cmp.Or(o.segmentSize, segmentSize)
	if o.afterWrite == nil {
		o.afterWrite = func() {}
	}
	return o
}

// openDisk opens or creates a node's directory. It refuses a directory that has lost anything that
// the node may have acknowledged, and then leaves the directory as it was.
func openDisk(dir string, logger hclog.Logger, o diskOptions) (d *disk, err error) {
	d = &disk{}
	defer func() {
		if err != nil {
			err = explainByDisk(dir, addSystemRemedy(errors.Join(err, d.close())))
			err = fmt.Errorf("open coordinator directory %s: %w", dir, err)
			d = nil
		}
	}()
	lockPath := filepath.Join(dir, lockName)
	if _, err := os.Stat(lockPath); errors.Is(err, fs.ErrNotExist) {
		// A refused directory must not even gain the lock file.
		if _, err := verifyDirectory(dir); err != nil {
			return d, err
		}
	}
	if err := atomicfile.MkdirAll(dir, 0o700); err != nil {
		return d, err
	}
	if d.lock, err = lockFile(lockPath, os.O_CREATE|os.O_RDWR, syscall.LOCK_EX); err != nil {
		return d, err
	}
	v, err := verifyDirectory(dir)
	if err != nil {
		return d, err
	}
	o = o.withDefaults()
	if d.mended, err = v.mendDirectory(o); err != nil {
		return d, err
	}
	return d, d.openParts(v, logger, o)
}

// verifyDirectory returns the inventory of a directory with which a node may start.
func verifyDirectory(dir string) (*inventory, error) {
	v, err := takeInventory(dir)
	if err != nil {
		return nil, err
	}
	return v, v.findDamage()
}

// openParts opens the log and the snapshots of a mended directory, and brings the witness up to
// date. A new node gets a random id, so a node that loses its whole directory is a new node.
func (d *disk) openParts(v *inventory, logger hclog.Logger, o diskOptions) (err error) {
	d.witness = &witness{path: filepath.Join(v.dir, witnessFile), afterWrite: o.afterWrite}
	if d.log, err = openLog(filepath.Join(v.dir, logFolder), d.witness, logger, o); err != nil {
		return err
	}
	if d.snapshots, err = openSnapshots(v.dir, d.witness, logger); err != nil {
		return err
	}

	var now testimony
	if v.database != nil {
		now.ballot = v.database.ballot
	}
	if now.ID == "" {
		now.ID = rand.Text()
		if err := d.log.Set(keyID, []byte(now.ID)); err != nil {
			return fmt.Errorf("store node id: %w", err)
		}
	}
	d.id = now.ID
	if v.witnessed != nil {
		now.Sequence = v.witnessed.Sequence
	}
	snapshot := v.findSnapshot()
	now.Snapshot = snapshot.text
	now.SnapshotCRC = snapshot.crc
	if now.Index, err = d.log.LastIndex(); err != nil {
		return err
	}
	if err := d.witness.recordProgress(func(t *testimony) { *t = now }); err != nil {
		return err
	}
	// A follower deletes its log after it has stored the leader's snapshot. If it ended in between,
	// the leader's next entry would not follow the log's last one.
	if now.Index > 0 && now.Index < snapshot.index {
		return d.log.DeleteRange(1, now.Index)
	}
	return nil
}

func (d *disk) close() error {
	var errs []error
	if d.log != nil {
		errs = append(errs, d.log.Close())
	}
	if d.witness != nil {
		errs = append(errs, d.witness.close())
	}
	if d.lock != nil {
		errs = append(errs, d.lock.Close())
	}
	return errors.Join(errs...)
}

// lockFile opens a file with the flags of os.OpenFile, and takes a lock of flock(2) on it.
func lockFile(path string, flags, lock int) (*os.File, error) {
	f, err := os.OpenFile(path, flags, 0o600)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(f.Fd()), lock|syscall.LOCK_NB); err != nil {
		f.Close()
		return nil, fmt.Errorf("lock %s: another coordinator uses the directory: %w", path, err)
	}
	return f, nil
}

// explainByDisk adds to an error that the disk is full, if it is. The log begins new segments in
// the background, and later appends fail without the cause.
func explainByDisk(dir string, err error) error {
	disk := syscall.Statfs_t{}
	if errors.Is(err, errPartLost) || errors.Is(err, syscall.EROFS) || syscall.Statfs(dir, &disk) != nil {
		return err
	}
	if free := disk.Bavail * uint64(disk.Bsize); free < segmentSize {
		return fmt.Errorf("the disk of %s is full: %d bytes are free, want at least %d: delete other files, and start the coordinator again if it has ended: %w", dir, free, segmentSize, err)
	}
	return err
}
