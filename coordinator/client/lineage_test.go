package client

import (
	"path/filepath"
	"testing"

	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// TestBackupRestoredTwice follows a worker, which restarts each time, through two restores.
func TestBackupRestoredTwice(t *testing.T) {
	original := &rpcpb.Lineage{Id: "original"}
	first := &rpcpb.Lineage{Id: "first", Predecessors: []string{"original"}}
	second := &rpcpb.Lineage{Id: "second", Predecessors: []string{"original"}}
	unrelated := &rpcpb.Lineage{Id: "unrelated"}
	file := filepath.Join(t.TempDir(), "cluster.json")
	for i, c := range []struct {
		leader    *rpcpb.Lineage // nil: of an older version
		hasFailed bool
		refusal   error
	}{
		{original, false, nil},
		{first, false, errSuccessor},
		{first, true, nil},
		{original, true, errPredecessor},
		{nil, false, nil},
		{second, false, errSuccessor},
		{second, true, nil},
		{first, true, errPredecessor},
		{unrelated, false, nil},
		{original, true, errPredecessor},
		{second, true, nil},
	} {
		m := lineageMemory{file: file, hasFailed: c.hasFailed}
		err := CheckLineage(c.leader, m.introduce(&rpcpb.Register{}))
		if err == nil {
			err = m.remember(c.leader)
		}
		if err != c.refusal {
			t.Fatalf("attempt %d, at %v: %v; expected %v", i, c.leader, err, c.refusal)
		}
	}
}
