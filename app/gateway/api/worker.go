package api

import (
	"maps"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// Worker describes a worker.
type Worker struct {
	ID            string     `json:"id"`
	State         string     `json:"state"` // idle, training, draining, away
	JobID         string     `json:"job_id"`
	Host          string     `json:"host"`
	Address       string     `json:"address"`
	Device        string     `json:"device"`
	NumericsClass string     `json:"numerics_class"`
	Labels        job.Labels `json:"labels,omitzero"`
	// on or off: of the gradients that the worker sends to other machines
	RingEncryption string `json:"ring_encryption"`
	// Version is that of the worker's program. It is missing if the worker is away or does not say.
	Version string `json:"version,omitempty"`
	// allowed or refused: jobs with a what.program. It is missing if the worker is away or does not
	// say.
	Programs string `json:"programs,omitempty"`
	// Drained says that a person has drained the worker. Its State is away. Unless Left is set too,
	// it has been started again, and waits.
	Drained bool `json:"drained"`
	// Load is missing if the worker is away or does not say.
	Load *Load `json:"load,omitempty"`
	// Loading is the id of the job whose environment, data or state the worker is loading.
	Loading string `json:"loading,omitempty"`
	// Left says that the worker has stopped in order, as after SIGTERM. Its State is away.
	Left bool `json:"left,omitempty"`
	// auto or grpc: how the worker exchanges gradients
	RingTransport string `json:"ring_transport"`
}

// Load is what a worker and its programs have used in the last seconds.
type Load struct {
	CPUs        float64 `json:"cpus"` // CPU seconds for each second
	MemoryBytes int64   `json:"memory_bytes"`
}

func describeLoad(l *rpcpb.Load) *Load {
	if l == nil {
		return nil
	}
	return &Load{l.Cpus, l.MemoryBytes}
}

// ShownState returns the state for people, who tell a drained worker from one that is away.
func (w Worker) ShownState() string {
	if w.Drained {
		return "drained"
	}
	return w.State
}

// AwaitsUndrain reports whether the worker is running, and can be undrained.
func (w Worker) AwaitsUndrain() bool { return w.Drained && !w.Left }

// DescribeAllWorkers returns the workers of a cluster by id, with those that are drained. The
// result is not nil.
func DescribeAllWorkers(cluster *rpcpb.ClusterResponse) []Worker {
	byID := map[string]*rpcpb.WorkerInfo{}
	for _, w := range slices.Concat(cluster.GetWorkers(), cluster.GetDrainedWorkers()) {
		if !byID[w.Id].GetAttached() {
			byID[w.Id] = w
		}
	}
	return DescribeWorkers(slices.SortedFunc(maps.Values(byID), func(a, b *rpcpb.WorkerInfo) int {
		return strings.Compare(a.Id, b.Id)
	}))
}

// DescribeWorkers converts the descriptions that coordinators send. The result is not nil.
func DescribeWorkers(workers []*rpcpb.WorkerInfo) []Worker {
	list := make([]Worker, 0, len(workers))
	for _, w := range workers {
		labels, _ := job.LabelsOf(w.Label) // the coordinators have checked them
		encryption := "on"
		if w.RingClear {
			encryption = "off"
		}
		list = append(list, Worker{
			w.Id, workerState(w), w.JobId, w.Host, w.Address, w.Device, w.NumericsClass, labels, encryption,
			w.Version, describePrograms(w), w.Drained, describeLoad(w.Load), w.Loading, w.Left, client.NameRingTransport(w.RingGrpc),
		})
	}
	return list
}

func describePrograms(w *rpcpb.WorkerInfo) string {
	switch {
	case w.Programs == nil:
		return ""
	case *w.Programs:
		return "allowed"
	}
	return "refused"
}

// workerState returns the name that users see for the state of a worker.
func workerState(w *rpcpb.WorkerInfo) string {
	switch {
	case !w.Attached:
		return "away"
	case w.Draining:
		return "draining"
	case w.JobId != "":
		return "training"
	}
	return "idle"
}
