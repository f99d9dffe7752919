package project

import (
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// EncodeRecord returns the message for a record, or nil for the zero record.
func EncodeRecord(r job.StoredFiles) *rpcpb.StoredFiles {
	if r == (job.StoredFiles{}) {
		return nil
	}
	return &rpcpb.StoredFiles{
		Archive: r.Archive, Count: int32(r.Count), StoredMs: r.StoredMs, Commit: r.Commit, Dirty: r.Dirty, OnCluster: r.OnCluster,
	}
}

// DecodeRecord is the inverse of EncodeRecord.
func DecodeRecord(m *rpcpb.StoredFiles) job.StoredFiles {
	if m == nil {
		return job.StoredFiles{}
	}
	return job.StoredFiles{
		Archive: m.Archive, Count: int(m.Count), StoredMs: m.StoredMs, Commit: m.Commit, Dirty: m.Dirty, OnCluster: m.OnCluster,
	}
}

// RecordInStore returns a record as a checkpoint has it, so that the store can be moved.
func RecordInStore(r job.StoredFiles) job.StoredFiles {
	if r.Archive != "" {
		r.Archive = NameCopy(r.Archive)
	}
	return r
}
