package history

import (
	"slices"
	"testing"

	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

func TestEventsAfterARestore(t *testing.T) {
	first := &rpcpb.Event{Number: 1, TimeMs: 10}
	lost := &rpcpb.Event{Number: 2, TimeMs: 20}
	later := &rpcpb.Event{Number: 2, TimeMs: 30}
	var seen SeenEvents
	for i, c := range []struct{ history, want []*rpcpb.Event }{
		{[]*rpcpb.Event{first}, []*rpcpb.Event{first}},
		{[]*rpcpb.Event{first, lost}, []*rpcpb.Event{lost}},
		{[]*rpcpb.Event{first, lost}, nil},
		{[]*rpcpb.Event{first, later}, []*rpcpb.Event{later}},
	} {
		if got := seen.SelectNew(c.history); !slices.Equal(got, c.want) {
			t.Errorf("call %d: %v; expected %v", i, got, c.want)
		}
	}
}
