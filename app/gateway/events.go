package gateway

import (
	"net/http"
	"strconv"
	"time"

	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// watchPause is the shortest time between two changes of a job that a gateway reads.
const watchPause = time.Second

// streamEvents sends the history of a job, and its state after each change, until the job ends. The
// id of an event is its number, from which a reader that reconnects goes on, at any coordinator.
func streamEvents(w http.ResponseWriter, r *http.Request, s *session) error {
	var sent uint64
	if text := r.Header.Get("Last-Event-ID"); text != "" {
		var err error
		if sent, err = strconv.ParseUint(text, 10, 64); err != nil {
			return refuseValue("Last-Event-ID", text, "the number of an event")
		}
	}
	j, err := s.Get(r.Context(), r.PathValue("id")) // with the whole history
	if err != nil {
		return err
	}
	if n := len(j.Events); api.HasEnded(api.StateName(j.State)) && n > 0 && sent >= j.Events[n-1].Number {
		w.WriteHeader(http.StatusNoContent) // a browser then does not connect again
		return nil
	}
	out := newStream(w)
	defer out.close()
	send := func(j *rpcpb.JobInfo) error {
		d := api.DescribeJob(j)
		for _, e := range d.Events {
			if e.Number <= sent {
				continue
			}
			if err := out.writeEvent("event", strconv.FormatUint(e.Number, 10), e); err != nil {
				return err
			}
			sent = e.Number
		}
		d.Events, d.Spec, d.Generations, d.Checkpoints = nil, nil, lastOf(d.Generations), lastOf(d.Checkpoints)
		if err := out.writeEvent("job", "", d); err != nil {
			return err
		}
		return out.flush()
	}
	if err := send(j); err != nil || api.HasEnded(api.StateName(j.State)) {
		return nil // an error means that the client has gone
	}
	if err := s.WatchEvery(r.Context(), j.Id, watchPause, send); err != nil && r.Context().Err() == nil {
		_ = out.writeEvent("problem", "", describeProblem(err)) // the client connects again
	}
	return nil
}

func lastOf[T any](list []T) []T { return list[max(0, len(list)-1):] }
