package coordinator

import (
	"errors"
	"io"
	"strings"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"
)

// fullStore is a store of Raft on a full disk.
type fullStore struct{ *raft.InmemStore }

func (fullStore) SetUint64([]byte, uint64) error { return syscall.ENOSPC }

// TestFullDiskIsNoDamage: no one is told to empty a directory that only cannot be written.
func TestFullDiskIsNoDamage(t *testing.T) {
	config := raft.DefaultConfig()
	config.LocalID = "a"
	config.LogOutput = io.Discard
	store := fullStore{raft.NewInmemStore()}
	_, transport := raft.NewInmemTransport("")
	err := catchDamage("log", func() error {
		_, err := raft.NewRaft(config, nil, store, store, raft.NewInmemSnapshotStore(), transport)
		return err
	})
	if err == nil || errors.Is(err, errPartLost) || !strings.Contains(err.Error(), syscall.ENOSPC.Error()) {
		t.Errorf("%v; want the system's error, and no advice to empty the directory", err)
	}
}
