package api

import (
	"fmt"
	"slices"

	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// Queue describes a queue. The default queue has no name.
type Queue struct {
	Name    string           `json:"name"`
	Weight  int              `json:"weight"`
	Running int              `json:"running"`         // jobs
	Waiting int              `json:"waiting"`         // jobs
	Devices map[string]Quota `json:"devices"`         // by kind: cpu, cuda
	Share   bool             `json:"share,omitempty"` // as in queue set --share
}

// Quota counts the workers of a queue with one kind of device.
type Quota struct {
	Used      int `json:"used"`
	Guarantee int `json:"guarantee"`
	Limit     int `json:"limit"` // 0: none
}

// DescribeQueues converts the descriptions that coordinators send. The result is not nil.
func DescribeQueues(queues []*rpcpb.Queue) []Queue {
	list := make([]Queue, 0, len(queues))
	for _, q := range queues {
		devices := map[string]Quota{}
		for _, x := range q.Quotas {
			devices[x.Device] = Quota{int(x.Used), int(x.Guarantee), int(x.Limit)}
		}
		list = append(list, Queue{q.Name, int(q.Weight), int(q.Running), int(q.Waiting), devices, q.Share})
	}
	return list
}

// DescribeDevices returns a text for each kind of device: "cuda: 4, guarantee 8, limit 32". The
// first number counts the workers that train.
func (q *Queue) DescribeDevices() []string {
	var texts []string
	for device, quota := range q.Devices {
		text := fmt.Sprintf("%s: %d", device, quota.Used)
		if quota.Guarantee > 0 {
			text += fmt.Sprintf(", guarantee %d", quota.Guarantee)
		}
		if quota.Limit > 0 {
			text += fmt.Sprintf(", limit %d", quota.Limit)
		}
		texts = append(texts, text)
	}
	slices.Sort(texts)
	return texts
}
