package client

import (
	"cmp"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// Difference is a flag for the whole cluster that has different values on two coordinators.
type Difference struct{ Flag, Own, Other string }

// CompareSettings returns the differences between two coordinators. It skips the flags that one of
// them does not report.
func CompareSettings(own, other *rpcpb.ClusterResponse) (found []Difference) {
	compare := func(flag, own, other string) {
		if own != other {
			found = append(found, Difference{flag, cmp.Or(own, "unset"), cmp.Or(other, "unset")})
		}
	}
	if own.Stores != nil && other.Stores != nil {
		compare("--stores", formatStores(*own.Stores), formatStores(*other.Stores))
	}
	if own.RingClear != nil && other.RingClear != nil {
		modes := map[bool]string{false: "on", true: "off"}
		compare("--ring-encryption", modes[*own.RingClear], modes[*other.RingClear])
	}
	if own.RingGrpc != nil && other.RingGrpc != nil {
		compare("--ring-transport", NameRingTransport(*own.RingGrpc), NameRingTransport(*other.RingGrpc))
	}
	if own.KeepEndedMs != nil && other.KeepEndedMs != nil {
		compare("--keep-ended", formatMillis(*own.KeepEndedMs), formatMillis(*other.KeepEndedMs))
	}
	if own.RaftHeartbeatMs != nil && other.RaftHeartbeatMs != nil {
		compare("--raft-heartbeat", formatMillis(*own.RaftHeartbeatMs), formatMillis(*other.RaftHeartbeatMs))
	}
	return found
}

func formatStores(url string) string {
	return strings.TrimRight(strings.TrimPrefix(url, "file://"), "/")
}

func formatMillis(ms int64) string {
	if ms == 0 {
		return ""
	}
	return (time.Duration(ms) * time.Millisecond).String()
}
