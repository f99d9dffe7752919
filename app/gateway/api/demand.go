package api

import (
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// Demand is the number of workers of one kind that the jobs could use, including busy ones.
type Demand struct {
	Wanted int `json:"wanted"`
}

// DemandQuery describes a kind of worker, as the flags of a worker do.
type DemandQuery struct {
	Device     string
	Labels     []string // NAME=VALUE
	Class      string
	NoPrograms bool
	Max        string // the most workers of the caller's pool, as it was typed; empty: no limit
}

var deviceName = regexp.MustCompile(`^(cpu|cuda(:[0-9]+)?)$`)

// Request returns the query as coordinators take it, or a *ValueError.
func (q DemandQuery) Request() (*rpcpb.GetDemandRequest, error) {
	labels, err := job.ParseLabels(q.Labels)
	switch {
	case !deviceName.MatchString(q.Device):
		return nil, &ValueError{Field: "device", Value: q.Device, Allowed: "cpu or cuda"}
	case err != nil:
		return nil, &ValueError{Field: "label", Value: strings.Join(q.Labels, " "), Allowed: "NAME=VALUE as in a worker's --label, with each name once"}
	case !utf8.ValidString(q.Class):
		return nil, &ValueError{Field: "class", Value: q.Class, Allowed: "a numerics class, as `worker list` shows it"}
	}
	device, _, _ := strings.Cut(q.Device, ":")
	req := &rpcpb.GetDemandRequest{Device: device, Label: labels.Map(), NumericsClass: q.Class, NoPrograms: q.NoPrograms}
	if q.Max != "" {
		limit, err := strconv.ParseInt(q.Max, 10, 32)
		if err != nil || limit < 0 {
			return nil, &ValueError{Field: "max", Value: q.Max, Allowed: "a number of workers, from 0 to 2147483647"}
		}
		req.Max = new(int32(limit))
	}
	return req, nil
}
