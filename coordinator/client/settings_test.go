package client

import (
	"slices"
	"testing"

	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

func TestCompareRingTransports(t *testing.T) {
	own := &rpcpb.ClusterResponse{RingGrpc: new(true)}
	for name, tc := range map[string]struct {
		other *bool
		want  []Difference
	}{
		"equal":             {other: new(true)},
		"different":         {other: new(false), want: []Difference{{"--ring-transport", "grpc", "auto"}}},
		"too old to report": {},
	} {
		if got := CompareSettings(own, &rpcpb.ClusterResponse{RingGrpc: tc.other}); !slices.Equal(got, tc.want) {
			t.Errorf("%s: %v, expected %v", name, got, tc.want)
		}
	}
}
