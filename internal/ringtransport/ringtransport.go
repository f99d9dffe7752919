// Package ringtransport has the values of the flag --ring-transport, which chooses how the workers
// of a gang exchange gradients.
package ringtransport

import "fmt"

// The transports. Both give the same sums.
const (
	// Auto uses shared memory within a machine, and dedicated TCP connections between machines.
	Auto = "auto"
	// GRPC sends all gradients as messages of the ring's gRPC streams.
	GRPC = "grpc"
)

// Check returns an error unless name is a transport.
func Check(name string) error {
	if name != Auto && name != GRPC {
		return fmt.Errorf("--ring-transport %q: allowed: %s, %s", name, Auto, GRPC)
	}
	return nil
}

// Name returns the transport that a ring_grpc field of the protocols stands for.
func Name(isGRPC bool) string {
	if isGRPC {
		return GRPC
	}
	return Auto
}
