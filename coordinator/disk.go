package coordinator

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/ringleader-dev/ringleader/internal/atomicfile"
)

// disk is a node's directory with log, snapshots and id. One process at a time may own it.
type disk struct {
	id        string
	lock      *os.File
	log       *nodeLog
	snapshots *raft.FileSnapshotStore
	newest    raft.SnapshotMeta // snapshot when the directory was opened; zero without one
}

const keptSnapshots = 2

var keyID = []byte("ringleader-id")

// openDisk opens or creates a node's directory. The random id is stored with the log: a node that
// loses its log gets a new id and is a new node.
func openDisk(dir string, logger hclog.Logger) (d *disk, err error) {
	d = &disk{}
	defer func() {
		if err != nil {
			err = fmt.Errorf("open coordinator directory %s: %w", dir, errors.Join(err, d.close()))
			d = nil
		}
	}()
	if err := atomicfile.MkdirAll(dir, 0o700); err != nil {
		return d, err
	}
	if d.lock, err = lockFile(filepath.Join(dir, "lock")); err != nil {
		return d, err
	}
	if d.log, err = openLog(filepath.Join(dir, "log"), logger); err != nil {
		return d, err
	}
	if d.snapshots, err = raft.NewFileSnapshotStoreWithLogger(dir, keptSnapshots, logger); err != nil {
		return d, err
	}
	return d, catchDamage(d.loadID)
}

// loadID reads the node's id, or chooses one for a new node. It refuses a directory that has lost a
// part of the log.
func (d *disk) loadID() error {
	snaps, err := d.snapshots.List()
	if err != nil {
		return err
	}
	if len(snaps) > 0 {
		d.newest = *snaps[0]
	}
	if err := d.log.checkEntries(d.newest.Index); err != nil {
		return err
	}
	id, err := d.log.Get(keyID)
	if err != nil {
		return fmt.Errorf("read node id: %w", err)
	}
	if len(id) == 0 {
		if d.newest.Index > 0 {
			return fmt.Errorf("there are snapshots but no log: %w", errPartLost)
		}
		id = []byte(rand.Text())
		if err := d.log.Set(keyID, id); err != nil {
			return fmt.Errorf("store node id: %w", err)
		}
	}
	d.id = string(id)
	return nil
}

func (d *disk) close() error {
	var errs []error
	if d.log != nil {
		errs = append(errs, d.log.Close())
	}
	if d.lock != nil {
		errs = append(errs, d.lock.Close())
	}
	return errors.Join(errs...)
}

func lockFile(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		f.Close()
		return nil, fmt.Errorf("lock %s: another coordinator uses the directory: %w", path, err)
	}
	return f, nil
}
