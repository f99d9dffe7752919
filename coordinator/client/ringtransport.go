package client

import "fmt"

// The transports. Both give the same sums.
const (
	// RingAuto uses shared memory within a machine, and dedicated TCP connections between machines.
	RingAuto = "auto"
	// RingGRPC sends all gradients as messages of the ring's gRPC streams.
	RingGRPC = "grpc"
)

// CheckRingTransport returns an error unless name is a transport.
func CheckRingTransport(name string) error {
	if name != RingAuto && name != RingGRPC {
		return fmt.Errorf("--ring-transport %q: allowed: %s, %s", name, RingAuto, RingGRPC)
	}
	return nil
}

// NameRingTransport returns the transport that a ring_grpc field of the protocols stands for.
func NameRingTransport(isGRPC bool) string {
	if isGRPC {
		return RingGRPC
	}
	return RingAuto
}
