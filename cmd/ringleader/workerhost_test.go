package main

import (
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ringleader-dev/ringleader/app/gateway/api"
)

func TestUndrainedHostFailsWhileAWorkerStaysDrained(t *testing.T) {
	for _, c := range []struct {
		other api.Worker
		want  codes.Code
	}{
		{api.Worker{State: "training"}, codes.OK},
		{api.Worker{State: "away"}, codes.OK}, // it works when it returns
		{api.Worker{State: "away", Drained: true, Left: true}, codes.NotFound},
		{api.Worker{State: "draining"}, codes.NotFound},
	} {
		var out strings.Builder
		c.other.ID = "other"
		err := reportUndrainedHost(&out, "host", []api.Worker{{ID: "back", State: "idle"}, c.other})
		if status.Code(err) != c.want || err != nil && !strings.Contains(err.Error(), "other") || !strings.Contains(out.String(), "back is attached") {
			t.Errorf("%+v: %v after %q; want %v", c.other, err, &out, c.want)
		}
	}
}
