package api

import (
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
		})
	}
	return list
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
