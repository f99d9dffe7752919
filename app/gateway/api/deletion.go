package api

import (
	"github.com/ringleader-dev/ringleader/job/sweep"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// Deletion says what is removed with one job.
type Deletion struct {
	ID      string   `json:"id"`
	Key     string   `json:"key"`
	Store   Removal  `json:"store"`
	Archive *Removal `json:"archive,omitempty"` // of its project
	Owner   string   `json:"owner,omitempty"`
	Queue   string   `json:"queue,omitempty"`
}

// Removal says what happens to the files at one place.
type Removal struct {
	URL     string `json:"url"`
	Removed bool   `json:"removed"`
	Bytes   int64  `json:"bytes"`            // a place that several jobs name counts for the first
	Reason  string `json:"reason,omitempty"` // why the files stay
	// Left has the first of the files that stay although others are removed, and LeftCount counts
	// all. It is a pointer, so that callers can compare values of this type.
	Left      *[]LeftFile `json:"left,omitempty"`
	LeftCount int64       `json:"left_count,omitempty"`
}

// LeftFile is a file in a store that is not surely the job's.
type LeftFile struct {
	Name   string `json:"name"`
	Reason string `json:"reason"`
}

// Named returns the files of Left, which may be nil.
func (r Removal) Named() []LeftFile {
	if r.Left == nil {
		return nil
	}
	return *r.Left
}

// Unnamed returns the number of files that stay and are not in Left.
func (r Removal) Unnamed() int64 { return r.LeftCount - int64(len(r.Named())) }

// DescribeDeletions converts the plan that coordinators send. The result is not nil.
func DescribeDeletions(plan []*rpcpb.Deletion) []Deletion {
	describe := func(r *rpcpb.Removal) Removal {
		o := Removal{URL: r.GetUrl(), Removed: r.GetKept() == "", Bytes: r.GetBytes(), Reason: r.GetKept(), LeftCount: r.GetLeftCount()}
		for _, f := range r.GetLeft() {
			o.Left = new(append(o.Named(), LeftFile{f.Name, f.Reason}))
		}
		return o
	}
	list := make([]Deletion, len(plan))
	for i, d := range plan {
		list[i] = Deletion{ID: d.Id, Key: d.Key, Store: describe(d.Store), Owner: d.Owner, Queue: d.Queue}
		if d.Archive != nil {
			list[i].Archive = new(describe(d.Archive))
		}
	}
	return list
}

// Label returns the job's id, and its key if a person has chosen one.
func (d Deletion) Label() string {
	if key := sweep.ChosenKey(d.Key); key != "" {
		return d.ID + " (" + key + ")"
	}
	return d.ID
}

// SumRemoved returns the bytes that deletions remove.
func SumRemoved(list []Deletion) (bytes int64) {
	for _, d := range list {
		if bytes += d.Store.Bytes; d.Archive != nil {
			bytes += d.Archive.Bytes
		}
	}
	return bytes
}
