package gateway

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strconv"
	"strings"

	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

func getDemand(r *http.Request, s *session) (any, error) {
	// Other routes only warn. Here a mistyped parameter would give an autoscaler a wrong number.
	if ignored := findIgnored("GET /v1/demand", r.URL.RawQuery); len(ignored) > 0 {
		return nil, ignored[0]
	}
	q := r.URL.Query()
	noPrograms, err := strconv.ParseBool(cmp.Or(q.Get("no_programs"), "false"))
	if err != nil {
		return nil, refuseValue("no_programs", q.Get("no_programs"), "true or false")
	}
	kind, err := api.DemandQuery{
		Device: cmp.Or(q.Get("device"), "cpu"), Labels: q["label"], Class: q.Get("class"), NoPrograms: noPrograms, Max: q.Get("max"),
	}.Request()
	if e, ok := errors.AsType[*api.ValueError](err); ok {
		return nil, refuseValue(e.Field, e.Value, e.Allowed)
	}
	wanted, err := s.CountWanted(r.Context(), kind)
	return api.Demand{Wanted: wanted}, err
}

// demandRow compares the workers that the jobs could use with those that are there.
type demandRow struct {
	Device          string
	Wanted, Present int
}

// listDemand returns a row for each kind of device that is wanted or present.
func listDemand(ctx context.Context, s *session, workers []*rpcpb.WorkerInfo) (rows []demandRow, err error) {
	for _, device := range []string{"cuda", "cpu"} {
		row := demandRow{Device: device}
		row.Wanted, err = s.CountWanted(ctx, &rpcpb.GetDemandRequest{Device: device, AnyLabels: true})
		if err != nil {
			return nil, err
		}
		for _, w := range workers {
			if w.Attached && !w.Draining && strings.HasPrefix(w.Device, device) {
				row.Present++
			}
		}
		if row.Wanted+row.Present > 0 {
			rows = append(rows, row)
		}
	}
	return rows, nil
}
