package gateway

import (
	"net/http"
	"slices"
	"strconv"

	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

func listQueues(r *http.Request, s *session) (any, error) {
	queues, err := s.ListQueues(r.Context())
	return map[string]any{"queues": api.DescribeQueues(queues)}, err
}

// queueSettings is the body of PUT /v1/queues/{name}. Fields that are left out have their defaults.
// It may be a queue as the API describes it, whose counts are ignored.
type queueSettings struct {
	Weight  int32 `json:"weight"`
	Devices map[string]struct {
		Guarantee int32 `json:"guarantee"`
		Limit     int32 `json:"limit"`
		Used      int32 `json:"used"`
	} `json:"devices"`
	Share   bool   `json:"share"`
	Name    string `json:"name"` // the path decides
	Running int32  `json:"running"`
	Waiting int32  `json:"waiting"`
}

// putQueue creates a queue, or replaces its settings.
func putQueue(r *http.Request, s *session) (any, error) {
	body := queueSettings{Weight: 1}
	if err := readBody(r, &body, `{"weight": N, "devices": {"cuda": {"guarantee": N, "limit": N}}}`); err != nil {
		return nil, err
	}
	if body.Weight < 1 { // coordinators take 0 for the default
		return nil, refuseValue("weight", strconv.Itoa(int(body.Weight)), "1 to 1000")
	}
	q := &rpcpb.Queue{Name: r.PathValue("name"), Weight: body.Weight, Share: body.Share}
	for device, quota := range body.Devices {
		q.Quotas = append(q.Quotas, &rpcpb.Quota{Device: device, Guarantee: quota.Guarantee, Limit: quota.Limit})
	}
	if err := s.SetQueue(r.Context(), q); err != nil {
		return nil, err
	}
	queues, err := s.ListQueues(r.Context())
	if err != nil {
		return nil, err
	}
	queues = slices.DeleteFunc(queues, func(other *rpcpb.Queue) bool { return other.Name != q.Name })
	if len(queues) == 0 {
		return nil, refuse(http.StatusConflict, "queue %q was deleted meanwhile", q.Name)
	}
	return api.DescribeQueues(queues)[0], nil
}

func deleteQueue(r *http.Request, s *session) (any, error) {
	return nil, s.DeleteQueue(r.Context(), r.PathValue("name"))
}
